# shellcheck shell=sh
# Functions that find and remove the supervisor that starts picored on this server: cron, systemd, OpenRC, runit or s6.
# The installers include this file, and so does `picored doctor`.

# A substitute for `cmp -s`, because minimal images lack diffutils.
command -v cmp >/dev/null || cmp() { [ -f "$2" ] && [ -f "$3" ] && [ "$(sha256sum <"$2")" = "$(sha256sum <"$3")" ]; } # -s A B

has_cron() { command -v crontab >/dev/null 2>&1; }

# Succeeds if this server's cron reads /etc/cron.d. busybox crond ignores that directory even if it exists. The busybox
# shell may report crond without a path.
reads_cron_d() {
    crond=$(command -v crond) || crond=/
    [ -d /etc/cron.d ] && case $crond:$(readlink -f "$crond") in [!/]* | *busybox*) false ;; esac
}

# Succeeds if a cron daemon is running, or systemd-cron is enabled or active.
cron_runs() {
    grep -qsxE 'cron|crond|fcron' /proc/[0-9]*/comm ||
        grep -lsx busybox /proc/[0-9]*/comm | sed 's/comm$/cmdline/' | xargs grep -qs crond /dev/null ||
        # systemd-cron has no process.
        [ -e /etc/systemd/system/multi-user.target.wants/cron.target ] || systemctl -q is-active cron.target 2>/dev/null
}

# Prints "USER FILE" for each crontab that has a matching line.
crontabs() { # PATTERN
    for table in /etc/cron.d/* /var/spool/cron/crontabs/* /etc/crontabs/* /etc/crontab; do
        grep -qs "$1" "$table" || continue
        case $table in /etc/cron.d/*) reads_cron_d || continue ;; esac
        case $table in
        */crontabs/*) printf '%s %s\n' "${table##*/}" "$table" ;;
        *) grep "$1" "$table" | awk -v table="$table" '/^\*/ { print $6, table }' ;;
        esac
    done
}

# Prints each user who has the installer's cron line. It drops repeats, because one crontab directory may be a link to
# the other.
cron_users() {
    crontabs 'picored run --cron' | awk '$2 ~ /\/crontabs\/|^\/etc\/cron.d\/picored$/ && !seen[$1]++ { print $1 }'
}

# Prints "KIND LINK" if a service is enabled. KIND is systemd, openrc, or scanner for runit and s6.
enabled_service() {
    for entry in 'systemd /etc/systemd/system/multi-user.target.wants/picored.service' \
        'openrc /etc/runlevels/default/picored' \
        'scanner /etc/service/picored' 'scanner /var/service/picored' 'scanner /run/service/picored' \
        'scanner /service/picored'; do
        [ ! -e "${entry#* }" ] || { echo "$entry" && return; }
    done
    ! systemctl -q is-enabled picored 2>/dev/null || echo systemd picored.service
}

# Stops and disables the service of systemd or OpenRC, if there is one. It never fails.
disable_service() {
    systemctl disable --now picored >/dev/null 2>&1 || true
    [ ! -e /etc/init.d/picored ] || { rc-service picored stop && rc-update del picored; } >/dev/null 2>&1 || true
}

# Tells runit or s6 not to restart picored when it exits. They would do so at once, and picored would rejoin its
# cluster.
forbid_restart() {
    service=$(enabled_service)
    [ "${service%% *}" != scanner ] || [ ! -h "${service#* }" ] ||
        { sv once "${service#* }" || s6-svc -O "${service#* }" || true; } >/dev/null 2>&1
}

# Does what disable_service does, and also removes the service's link from the scan directory of runit or s6.
remove_service() {
    service=$(enabled_service)
    if [ "${service%% *}" = scanner ] && [ -h "${service#* }" ]; then
        rm "${service#* }"
        s6-svscanctl -an "$(dirname "${service#* }")" 2>/dev/null || true
    fi
    disable_service
}

# Removes the drop-ins that install and deploy write for systemd. The operator's own drop-ins are kept.
remove_drop_ins() {
    drop_ins=/etc/systemd/system/picored.service.d
    rm -f $drop_ins/refuse.conf $drop_ins/copy.conf $drop_ins/containers.conf $drop_ins/hand-over.conf
    rmdir $drop_ins 2>/dev/null || true
    [ ! -d /run/systemd/system ] || systemctl daemon-reload || true
}

# Prints what starts picored now: the KIND that enabled_service gives, "cron", or "foreground" if something unknown has
# started `picored run`. Prints nothing if it finds none of these.
current_supervisor() {
    service=$(enabled_service)
    if [ -n "$service" ]; then
        echo "${service%% *}"
    elif [ -n "$(crontabs '^[*].*picored.*--cron')" ]; then
        echo cron
    elif arguments_of picored | grep -v -e --cron -e ' maint ' -e ' __' | grep -q ' run '; then
        echo foreground
    fi
}

# Prints the supervisors that picored could use, the preferred one first.
running_supervisors() {
    if has_cron && cron_runs; then echo cron; fi
    [ ! -d /run/systemd/system ] || echo systemd
    [ ! -e /run/openrc/softlevel ] || echo openrc
    [ -z "$(scan_directory runsvdir)" ] || echo runit
    [ -z "$(scan_directory s6-svscan)" ] || echo s6
}

# Prints the service directory that a running PROGRAM (runsvdir or s6-svscan) watches, or nothing. /run/service does not
# count, because a reboot empties it.
scan_directory() { # PROGRAM
    for watched in $(arguments_of "$1"); do
        for known in /etc/service /var/service /service; do
            [ ! -d $known ] || [ "$(readlink -f -- "$watched")" != "$(readlink -f $known)" ] || { echo $known && return; }
        done
    done
}

# Prints the command line of each running process that is called PROGRAM, one per line.
arguments_of() { # PROGRAM
    grep -lsx "$1" /proc/[0-9]*/comm | while read -r file; do tr '\0' ' ' 2>/dev/null <"${file%comm}cmdline" && echo; done
}
