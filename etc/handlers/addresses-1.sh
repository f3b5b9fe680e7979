#!/bin/sh
# addresses-1.sh: reads and compares IP addresses for the other handlers. It is not a handler itself, and must be in the
# same directory as they are.
#
# The number in this file's name goes up when its interface changes. An upgrade keeps a handler that you edited,
# together with the older file that it needs. It also keeps this file if you edited it, so a new handler must not need
# anything that was added here under the same number.
#
# shellcheck disable=SC2015 # in "A && B || C", C handles a failure of either A or B

[ "${me-}" ] || { echo "addresses-1.sh is a library for the handlers; it does nothing by itself" >&2; exit 78; }

# The source of some awk functions, to put in front of an awk program.
# canonical(TEXT) returns "A 192.0.2.1" or "AAAA 2001:db8::1", or "" if TEXT is not an address. It uses the canonical
# form (RFC 5952), so that addresses can be compared as strings.
addresses='
    # Returns 1 if TEXT is an IPv4 address in dotted form, without leading zeros.
    function octets(text,   part, n, i) {
        n = split(text, part, ".")
        if (n != 4) return 0
        for (i = 1; i <= 4; i++)
            if (part[i] !~ /^(0|[1-9][0-9]?[0-9]?)$/ || part[i] + 0 > 255) return 0
        return 1
    }
    function groups(text, from,   part, n, i) { # fills group[] after index from; returns the count, or -9 if invalid
        if (text == "") return 0
        n = split(text, part, ":")
        for (i = 1; i <= n; i++) {
            if (part[i] !~ /^[0-9a-f]+$/ || length(part[i]) > 4) return -9
            sub(/^0+/, "", part[i])
            group[from + i] = part[i] == "" ? "0" : part[i]
        }
        return n
    }
    function canonical(text,   gap, head, rest, i, run, best, at, out, byte) {
        if (text !~ /^[0-9a-fA-F.:]+$/) return ""
        if (!index(text, ":")) return octets(text) && text != "0.0.0.0" ? "A " text : ""
        text = tolower(text)
        if (index(text, ".")) { # the last 32 bits written as an IPv4 address
            rest = text; sub(/.*:/, "", rest)
            if (!octets(rest)) return ""
            split(rest, byte, ".")
            text = substr(text, 1, length(text) - length(rest)) \
                sprintf("%x:%x", byte[1] * 256 + byte[2], byte[3] * 256 + byte[4])
        }
        gap = index(text, "::")
        if (gap) {
            head = groups(substr(text, 1, gap - 1), 0)
            rest = groups(substr(text, gap + 2), 8)
            if (head < 0 || rest < 0 || head + rest > 7) return ""
            for (i = head + 1; i <= 8 - rest; i++) group[i] = "0"
            for (i = 1; i <= rest; i++) group[8 - rest + i] = group[8 + i]
        } else if (groups(text, 0) != 8) return ""
        run = 0; best = 1; at = 0 # a single 0 is not shortened
        for (i = 1; i <= 8; i++) {
            run = group[i] == "0" ? run + 1 : 0
            if (run > best) { best = run; at = i - run + 1 }
        }
        if (best == 8) return ""
        out = ""
        for (i = 1; i <= 8; i++) {
            if (i == at) { out = out "::"; i += best - 1; continue }
            out = out (out == "" || out ~ /:$/ ? "" : ":") group[i]
        }
        return "AAAA " out
    }
'

# Reads one address per line and prints it as canonical() does. Stops with status 3 at the first line that is not an
# address.
typed() {
    awk "$addresses"'
        $0 == "" { next }
        { it = canonical($0); if (it == "") { print "not an address: " $0; exit 3 }; print it }'
}

# Succeeds if the address is private, link-local or in the range for carrier-grade NAT. A server behind a NAT knows only
# such an address, and publishes it unless "publish" gives another.
is_private() {
    case $1 in
    10.* | 192.168.* | 172.1[6-9].* | 172.2[0-9].* | 172.3[01].* | 169.254.*) ;;
    100.6[4-9].* | 100.[7-9][0-9].* | 100.1[01][0-9].* | 100.12[0-7].*) ;;
    f[cd]??:* | fe[89ab]?:*) ;;
    *) return 1 ;;
    esac
}

# Succeeds if only private addresses (WANTED) would replace a name's public ones (THERE). If the name already has a
# private address, the operator is assumed to want that.
hides_public() { # WANTED THERE
    [ -n "$1" ] && [ "${DNS_PRIVATE-}" != 1 ] || return 1
    for address in $1; do is_private "$address" || return 1; done
    hides=1
    for address in $2; do
        case $address in *[.:]*) is_private "$address" && return 1 || hides=0 ;; esac
    done
    return $hides
}
