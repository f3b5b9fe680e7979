# shellcheck shell=sh
# Prints "CLIENT NAME SOURCE" for each name whose certificate a client on the host renews over HTTP. It changes nothing.
# SOURCE says where the tokens are: in a folder, "port-80" if the client answers there ahead of the relay, or "other".
challenges=/.well-known/acme-challenge

# The last value of KEY, without quotes.
setting() { # KEY FILE...
    key=$1
    shift
    cat "$@" | sed -n "s/^$key *= *//p" | sed 's/ *#.*//' | tail -n 1 | tr -d "\"'"
}

certbot_names() { # FILE
    basename "$1" .conf | sed 's/-[0-9]\{4\}$//'
    openssl x509 -noout -text -in "$(setting cert "$1")" | tr , '\n' | sed -n 's/^ *DNS://p'
    sed -n '/webroot_map/,$s/ = \/.*//p' "$1"
}
certbot_source() { # FILE NAME
    case $(setting authenticator "$1") in
    nginx | apache) echo port-80 ;;
    standalone) case $(setting http01_port "$1") in '' | 80) echo port-80 ;; *) echo other ;; esac ;;
    webroot)
        root=$(setting "$2" "$1")
        [ -n "$root" ] || root=$(setting webroot_path "$1" | sed 's/,$//; s/.*, *//')
        echo "${root%/}$challenges"
        ;;
    esac
}
list_certbot() {
    for file in /etc/letsencrypt/renewal/*.conf; do
        if [ ! -e "$file" ] || [ "$(setting autorenew "$file")" = False ]; then continue; fi
        certbot_names "$file" | sort -u | while read -r name; do
            source=$(certbot_source "$file" "$name")
            [ -z "$source" ] || echo "certbot $name $source"
        done
    done
}

list_acme_sh() {
    for file in ~root/.acme.sh/*/*.conf /home/*/.acme.sh/*/*.conf; do
        [ -e "$file" ] || continue
        setting Le_Webroot "$file" | tr , '\n' | while read -r mode; do
            case $mode in
            dns*) continue ;;
            /*) source=${mode%/}$challenges ;;
            *) source=other ;;
            esac
            set -f # A name may begin with *. This loop is a subshell.
            for name in $(setting Le_Domain "$file") $(setting Le_Alt "$file" | tr , ' '); do
                [ "$name" = no ] || echo "acme.sh $name $source"
            done
        done
    done
}

list_dehydrated() {
    [ -e /etc/dehydrated/domains.txt ] || return 0
    set -- /etc/dehydrated/config /etc/dehydrated/conf.d/*.sh
    case $(setting CHALLENGETYPE "$@") in dns*) return ;; esac
    base=$(setting BASEDIR "$@")
    folder=$(setting WELLKNOWN "$@" | sed "s#[\$]{*BASEDIR}*#${base:-/etc/dehydrated}#")
    sed 's/[#>].*//' /etc/dehydrated/domains.txt |
        awk -v folder="${folder:-/var/www/dehydrated}" '{ for (i = 1; i <= NF; i++) print "dehydrated", $i, folder }'
}

# lego's settings are in the command that runs it.
list_lego() {
    grep -rhsE '^[^#]*lego .*--http( |$)' /etc/crontab /etc/cron.* /var/spool/cron /etc/systemd/system | tr "=\"'" '   ' |
        awk -v challenges=$challenges '{
            source = "other"
            for (i = 1; i < NF; i++) if ($i == "--http.webroot") source = $(i + 1) challenges
            for (i = 1; i < NF; i++) if ($i == "-d" || $i == "--domains") print "lego", $(i + 1), source
        }'
}

list_certbot
list_acme_sh
list_dehydrated
list_lego
