#!/bin/sh
# file-1.sh: replaces a file safely, for the hosts and records-file handlers. It is not a handler itself, and must be in
# the same directory as they are. A handler that uses it must set $me and define die.
#
# The number in this file's name goes up when its interface changes. An upgrade keeps a handler that you edited,
# together with the older file that it needs. It also keeps this file if you edited it, so a new handler must not need
# anything that was added here under the same number.

[ "${me-}" ] || { echo "file-1.sh is a library for the handlers; it does nothing by itself" >&2; exit 78; }

# Sets $target to the real file behind any symbolic link. Renaming over the link would destroy it and leave the real
# file unchanged. $new is the file that will replace $target. $new and $lock are hidden files in the same directory, so
# that a program that reads the whole directory skips them.
find_target() { # FILE NAME-OF-SETTING
    target=$1 setting=$2
    if [ -h "$1" ]; then
        target=$(readlink -f "$1") || target=''
        [ -n "$target" ] || die 73 "$1 is a broken symbolic link"
    fi
    folder=${target%/*}/
    lock=$folder.${target##*/}.picored new=$folder.${target##*/}.picored.$$ locked=''
    trap 'rm -f "$new" ${locked:+"$lock"}' EXIT
    trap 'exit 75' HUP INT TERM
}

# Allows only one run at a time, if `flock` is installed. Each run deletes the lock file when it exits, and cleans up
# any files that a killed run left. It does not lock the directory, because picored locks its own state directory, which
# may be the same one.
one_at_a_time() {
    command -v flock >/dev/null || return 0
    tries=0
    while :; do
        said=$( (umask 022 && : >>"$lock") 2>&1) || die 73 "cannot create a file in $folder: ${said##*: }"
        { command exec 9<"$lock"; } 2>/dev/null || die 73 "cannot read $lock; delete it"
        # The previous holder may have deleted the lock file after we opened it.
        # shellcheck disable=SC3013 # dash and busybox know -ef
        flock -n 9 && { [ ! -e /proc/self/fd/9 ] || [ /proc/self/fd/9 -ef "$lock" ]; } && break
        tries=$((tries + 1))
        [ "$tries" -lt 10 ] || die 75 "another run holds the lock $lock"
        sleep 1
    done
    locked=1
    set +f
    rm -f "$lock".*
    set -f
}

# Exits with an error if $target cannot be replaced, even in a dry run.
may_replace() {
    # A mount point, such as /etc/hosts in a container, cannot be replaced.
    if file=$target awk '$5 == ENVIRON["file"] { found = 1 } END { exit !found }' /proc/self/mountinfo 2>/dev/null; then
        cannot_replace busy
    fi
    # Try to open the file: in some shells, `[ -w FILE ]` is true for root even if the file is immutable.
    [ ! -e "$target" ] || [ "$(id -u)" != 0 ] || said=$( (: <>"$target") 2>&1) || cannot_replace "$said"
}

# Renames $new to $target, or exits with an error. Does nothing in a dry run.
replace() {
    [ "${PICORED_DRY_RUN-}" = 1 ] || said=$(mv -f "$new" "$target" 2>&1) || cannot_replace "$said"
}

# Exits with the code and the advice that fit WHY, which is the system's error message.
cannot_replace() { # WHY
    case $1 in
    *busy*) die 77 "$target is a mount point, as in a container, and cannot be replaced; change $setting" ;;
    *"not permitted"*)
        die 73 "cannot replace $target: ${1##*: }; is it immutable (check with lsattr, clear with chattr -i)?" ;;
    *) die 73 "cannot replace $target: ${1##*: }" ;;
    esac
}

# Describes the changes in one line: "added A, B, removed C", or "would add A, B, remove C".
difference() { # OLD-LINES NEW-LINES
    {
        printf '%s\n' "$1" | sed 's/^/- /' && printf '%s\n' "$2" | sed 's/^/+ /'
    } | awk -v dry="${PICORED_DRY_RUN-}" '
        { line = substr($0, 3); gsub(/[ \t\r]+/, " ", line); sub(/ $/, "", line) }
        line == "" || line ~ /^#/ { next }
        /^-/ { old[line] = 1; was[++n] = line; next }
        { new[line] = 1; if (!(line in old)) added = added (added == "" ? "" : ", ") line }
        END {
            for (i = 1; i <= n; i++) if (!(was[i] in new)) removed = removed (removed == "" ? "" : ", ") was[i]
            if (added != "") added = (dry == 1 ? "add " : "added ") added
            if (removed != "") removed = (dry == 1 ? "remove " : "removed ") removed
            text = added (added != "" && removed != "" ? ", " : "") removed
            if (text == "") text = dry == 1 ? "be rewritten" : "rewritten"
            print (dry == 1 ? "would " : "") text
        }'
}
