#!/bin/sh
# dns-zones-1.sh: lets the DNS handlers update names in several zones. It is not a handler itself, and must be in the
# same directory as they are.
#
# Settings:
#   DNS_NAME  One or more full names, separated by spaces. Required.
#   DNS_ZONE  The zone of all names. Default: each name belongs to the longest zone that the provider has for it.
#
# Behaviour without DNS_ZONE:
#   - Several zones are updated at a time, each in its own process. One that fails does not stop the others.
#   - Each run begins with another zone, so runs that are cut short reach all zones in turn.
#   - If the failed zones have different exit codes, the run exits with 75 if one of them is 75, and otherwise with 1.
#
# A handler that uses this file must:
#   - Provide $me, die, broken, lower and name_is_sane.
#   - Define update_zone, which updates $names in $zone and ends with a line that says what changed.
#   - Define list_zones, which adds a line "ZONE [ID]" to $listed for each zone, or set $asks_by_name and define zone_of
#     NAME, which prints such a line. If it does both, zone_of gets the names that the list does not settle.
#   - Call read_names (a handler for an HTTP API: zone_settings), and then update_zones.
#
# The number in this file's name goes up when that interface changes. An upgrade keeps a handler that you edited,
# together with the older file that it needs. It also keeps this file if you edited it, so a new handler must not need
# anything that was added here under the same number.
#
# shellcheck disable=SC2015 # in "A && B || C", C handles a failure of either A or B

[ "${me-}" ] || { echo "dns-zones-1.sh is a library for the DNS handlers; it does nothing by itself" >&2; exit 78; }
nl='
'

# The number of jobs that run at once. It is enough for thirty zones within the default timeout, and few enough for a
# small server. A handler may change it.
jobs_max=8

# $finds_zones is 1 if DNS_ZONE is not set, and $stopped is 1 once a signal has arrived. $no_zone is the error message
# for a name without a zone. The header explains $listed and $asks_by_name.
finds_zones='' listed='' asks_by_name='' stopped='' no_zone="no zone was found"

# --- settings --------------------------------------------------------------------------------------

# Reads and checks the settings. Sets $names, in lower case and without duplicates, and either $zone or $finds_zones.
read_names() {
    zone='' names=''
    case ${DNS_ZONE-unset} in *[!\ ,][\ ,]*[!\ ,]*)
        die 78 "DNS_ZONE takes one zone, not '$DNS_ZONE'. Leave DNS_ZONE out, and each name finds its own zone" ;;
    esac
    if [ -n "${DNS_ZONE+set}" ]; then
        name_is_sane "$DNS_ZONE" || die 78 "DNS_ZONE must be the zone's name or be left out, not '$DNS_ZONE'"
        zone=$(lower "${DNS_ZONE%.}") || broken
    else
        finds_zones=1
    fi
    case ${DNS_NAME-} in *[,\;]*)
        die 78 "DNS_NAME: separate the names with spaces, not with commas or semicolons: '$DNS_NAME'" ;;
    esac
    for name in ${DNS_NAME-}; do
        name_is_sane "$name" || die 78 "DNS_NAME: '$name' is not a host name (write international names as xn--...)"
        name=${name%.}
        case $name in *[A-Z]*) name=$(lower "$name") || broken ;; esac
        check_name "$name"
        case "$names " in *" $name "*) ;; *) names="$names $name" ;; esac
    done
    [ -n "$names" ] || die 78 "DNS_NAME must list one or more host names"
}

# Exits with 78 unless NAME is inside $zone. Without a zone, NAME must have at least two labels.
check_name() { # NAME
    case $finds_zones:.$1 in
    1:.*.* | :*".$zone") ;;
    1:*) die 78 "DNS_NAME: '$1' is not a full name, such as $1.example.com" ;;
    :.*.*) die 78 "DNS_NAME: '$1' is not inside DNS_ZONE '$zone'. \
Write full names. For names in several zones, leave DNS_ZONE out" ;;
    *) die 78 "DNS_NAME: '$1' is not inside DNS_ZONE '$zone'; did you mean $1.$zone?" ;;
    esac
}

# --- all zones -------------------------------------------------------------------------------------

# Updates all names. Without DNS_ZONE it finds their zones, runs a job for each zone, reports the results and exits.
update_zones() {
    [ -n "$finds_zones" ] || { update_zone; return; }
    ! command -v list_zones >/dev/null || list_zones
    
    # From here on a signal is only noted. The jobs handle it, because they know what they have changed.
    trap 'stopped=1' HUP INT TERM
    place_names
    zones=$(printf '%s' "$placed" | awk '!seen[$2]++ { printf " %s", $2 }') || broken
    # shellcheck disable=SC2086 # a list
    in_parallel update_names_of $zones
    report "$unplaced$results"
}

# Finds each name's zone. Sets $placed to a line "NAME ZONE [ID]" for each name that has one, and $unplaced to a line
# "EXIT NAME MESSAGE" for each of the others.
place_names() {
    placed='' unplaced='' unlisted=''
    for name in $names; do
        find_listed "$name"
        # A list may spell an international zone in Unicode.
        case $asks_by_name:.$name in 1:*.xn--*) found= ;; esac
        case ${found:+listed}:$asks_by_name in
        listed:*) placed="$placed$name $found$nl" ;;
        :1) unlisted="$unlisted $name" ;;
        *) unplaced="${unplaced}1 $name $no_zone$nl" ;;
        esac
    done
    [ -n "$unlisted" ] || return 0

    # Give the look-ups half of the remaining time, so that one that hangs leaves time to update the other zones.
    whole=${deadline-}
    [ -z "$whole" ] || deadline=$(((whole + $(now) + 1) / 2))
    # shellcheck disable=SC2086 # a list
    in_parallel zone_of $unlisted
    deadline=$whole
    placed=$placed$(printf '%s\n' "$results" | sed -n 's/^0 //p') &&
        unplaced=$unplaced$(printf '%s\n' "$results" | sed '/^0 /d')$nl || broken
}

# Sets $found to the line of $listed with the longest zone that holds NAME, or to "".
find_listed() { # NAME
    found=$(printf '%s\n' "$listed" | awk -v name=".$1" '
        length($1) > most && length($1) < length(name) && substr(name, length(name) - length($1)) == "." $1 {
            most = length($1); line = $0
        }
        END { print line }') || broken
}

# The job for one zone. Sets $zone, $zone_id, $names and $above from $placed, and calls the handler's update_zone.
update_names_of() { # ZONE
    zone=$1
    names=$(printf '%s\n' "$placed" | awk -v zone="$1" '$2 == zone { printf " %s", $1 }') || broken
    # shellcheck disable=SC2034 # for the handler
    zone_id=$(printf '%s\n' "$placed" | awk -v zone="$1" '$2 == zone { print $3; exit }') || broken
    # The names that lie between these names and the zone. A separate zone may begin at any of them.
    above=
    for name in $names; do
        while [ "$name" != "$zone" ]; do
            case "$names$above " in *" $name "*) ;; *) above="$above $name" ;; esac
            name=${name#*.}
        done
    done
    update_zone
}

# Prints RESULTS, which are lines as in_parallel makes them, as one line, and exits. After a failure, the line begins
# with the cause, because alerts shorten it, and ends with the changes that were made.
report() { # RESULTS
    joined=$(printf '%s\n' "$1" | awk -v names="$names" '
        # Splits "NAME: CHANGE; NAME: CHANGE" into said[NAME].
        function note(changes,   part, n, i, name) {
            n = split(changes, part, "; ")
            for (i = 1; i <= n; i++) {
                name = substr(part[i], 1, index(part[i], ": ") - 1)
                said[name] = substr(part[i], length(name) + 3)
            }
        }
        function add(list, item, text) { # gathers the items that have the same text
            if (!((list, text) in items)) texts[list, ++count[list]] = text
            items[list, text] = items[list, text] " " item
        }
        # Returns the list "failed" or "done" as text.
        function show(list,   i, text, out) {
            for (i = 1; i <= count[list]; i++) {
                text = texts[list, i]
                out = out ";" (list == "failed" ? " " text " (affects" items[list, text] ")" : items[list, text] ": " text)
            }
            return substr(out, 3)
        }
        NF {
            text = substr($0, length($1 $2) + 3)
            if ($1 == 0) { note(text); next }
            code = !code || code == $1 ? $1 : code == 75 || $1 == 75 ? 75 : 1
            if ((at = index(text, ". Changes already made: "))) {
                note(substr(text, at + 24))
                text = substr(text, 1, at - 1)
            }
            add("failed", $2, text)
        }
        END {
            n = split(names, name, " ")
            for (i = 1; i <= n; i++) {
                bare = substr(name[i], 5) # with DNS_FOLLOW_WWW, it may have changed in place of its www
                if (name[i] == "www." bare && (bare in said) && !index(names " ", " " bare " ")) name[i] = bare
                if (!(name[i] in said)) continue
                line = line "; " name[i] ": " said[name[i]]
                add("done", name[i], said[name[i]])
            }
            # A long line says each change once, so that picored keeps all of it.
            print code + 0 "\n" show("failed") "\n" (length(line) > 1000 ? show("done") : substr(line, 3)) "."
        }') || broken
    code=${joined%%"$nl"*} joined=${joined#*"$nl"}
    failures=${joined%"$nl"*} line=${joined#*"$nl"} line=${line%.}
    [ "$code" != 0 ] || { printf '%s\n' "${line:-"unchanged:$names already up to date"}"; exit 0; }
    if [ -n "$stopped" ]; then
        failures="interrupted by a signal; if the run needs more time, raise the handler's \"timeout\". $failures"
    else
        case $failures in *"out of time"* | *"timed out"* | *"HTTP 429"*)
            [ -z "${deadline-}" ] || failures="the run did not fit into DNS_TIMEOUT (${timeout-} s) or the rate limit; \
if this repeats, raise DNS_TIMEOUT and the handler's \"timeout\". $failures" ;;
        esac
    fi
    [ "${PICORED_DRY_RUN-}" = 1 ] || line=${line:+"Changes already made: $line"}
    die "$code" "$failures${line:+. $line}"
}

# --- jobs ------------------------------------------------------------------------------------------

# Calls FUNCTION for each item in its own process, $jobs_max at a time. Sets $results to one line "EXIT ITEM LAST-LINE"
# for each item. Other lines of output are passed on.
in_parallel() { # FUNCTION ITEM...
    job=$1 results=''
    shift
    [ $# -gt 0 ] || return 0
    all_items=$*
    # Steps of the golden ratio spread the first items of consecutive runs evenly over the list.
    case ${PICORED_GENERATION-} in '' | *[!0-9]* | 0?*) turn=$$ ;; *) turn=$PICORED_GENERATION ;; esac
    turn=$((turn % 1000 * 618 % 1000 * $# / 1000))
    while [ "$turn" -gt 0 ]; do
        set -- "$@" "$1"
        shift
        turn=$((turn - 1))
    done
    { results=$(start_workers "$@"); } 6>&1
    results=$(printf '%s\n' "$results" | awk -v items="$all_items" -v stopped="$stopped" '
        NF { line[$2] = $0 }
        END {
            n = split(items, item, " ")
            why = stopped ? "not reached" : "a program failed; is the memory or the disk full?"
            for (i = 1; i <= n; i++) print (item[i] in line ? line[item[i]] : "75 " item[i] " " why)
        }') || broken
}

# Starts up to $jobs_max workers for the items, and waits for them.
start_workers() { # ITEM...
    trap 'stopped=1' HUP INT TERM
    worker=0
    while [ "$worker" -lt "$jobs_max" ] && [ "$worker" -lt $# ]; do
        work "$@" &
        worker=$((worker + 1))
    done
    wait
}

# The loop of one worker. Runs $job for each item that it can take, and prints "EXIT ITEM LAST-LINE" for it. The job's
# other lines go to descriptor 6.
work() { # ITEM...
    trap 'stopped=1' HUP INT TERM
    number=-1
    for item do
        number=$((number + 1))
        [ -z "$stopped" ] || return 0
        take_item || continue
        if [ -n "${deadline-}" ] && [ "$(now)" -ge "$deadline" ]; then
            printf '75 %s out of time\n' "$item"
            continue
        fi
        output=$(exec 2>&1; begin_job; "$job" "$item")
        code=$?
        last=${output##*"$nl"}
        [ "$last" = "$output" ] || printf '%s\n' "${output%"$nl"*}" >&6
        case $code in 0 | 1 | 65 | 75 | 78) ;; *) code=75 last="ended with status $code. $last" ;; esac
        printf '%s %s %s\n' "$code" "$item" "${last#"${me% handler} handler: "}"
    done
}

# Succeeds if this worker gets the item $number. The first free worker takes an item, so a job that hangs holds up no
# other. That needs a scratch directory. Without one, each worker has a fixed share of the items.
take_item() {
    [ -n "${scratch-}" ] || { [ $((number % jobs_max)) = "$worker" ]; return; }
    (set -C && : >"$scratch/$job.$number") 2>/dev/null
}

# --- for the handlers of HTTP APIs -----------------------------------------------------------------

# Reads the settings as api_settings does, except that DNS_ZONE is optional. That function is in dns-api-2.sh, which
# came with versions up to 0.4.
zone_settings() { # NAME-OF-URL URL NAME-OF-SECRET SECRET
    read_names
    [ -n "$finds_zones" ] || { api_settings "$@"; return; }
    # api_settings needs a zone. Each job sets its own.
    all_names=$names DNS_ZONE=invalid DNS_NAME=invalid
    api_settings "$@"
    zone='' names=$all_names
}

# Prepares a job's process: sets its traps, and gives it its own scratch directory for the responses. A handler that
# uses no HTTP API redefines this.
begin_job() {
    trap 'trap "" HUP INT TERM; die 75 "interrupted by a signal"' HUP INT TERM
    make_scratch
    trap 'rm -rf "$scratch"' EXIT
}

# Adds the zones of the last response to $listed. LIST is the path of a list of objects with a "name".
add_listed() { # LIST
    needs_list "$1"
    listed=$listed$(awk -F '\t' -v list="$1" '
        { text[$1] = $3 }
        END { for (i = 0; (it = list "/" i) in text; i++) print tolower(text[it "/name"]) }
    ' "$scratch/flat")$nl || broken
}

# Calls has_zone for NAME and each name above it, and prints "ZONE [ID]" for the first that is a zone. Exits with 1 if
# none is. has_zone may set $zone_id, and $refusal if the API refused to answer.
zone_of() { # NAME
    zone=$1 zone_id='' refusal=''
    while :; do
        case $zone in *\**) ;; *) ! has_zone || break ;; esac
        case $zone in *.*) zone=${zone#*.} ;; *) die 1 "$no_zone${refusal:+. $refusal}" ;; esac
    done
    printf '%s %s\n' "$zone" "$zone_id"
}

# Handles a refused look-up of a zone, for has_zone. It saves an error about the key in $refusal and goes on, because a
# token for some zones may get that error for all other names. It exits unless the refusal's exit code is 1.
# shellcheck disable=SC2154 # judge sets these
note_refusal() {
    judge
    [ "$end" = 1 ] || die "$end" "$why"
    [ -z "$is_key" ] || refusal=${refusal:-$why}
}
