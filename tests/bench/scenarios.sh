# shellcheck shell=sh
# scenarios.sh: shared by scripts/dev/acceptance and scripts/dev/interop, which source it from the top of the tree.
# After run_tests, the file $results holds the rows that the tests wrote, and $listed names the tests that should
# have written one.

. tests/bench/record.sh

# Each run has its own directory, because several may run at once.
folder=$(mktemp -d) || exit 1
trap 'rm -rf "$folder"' EXIT
trap 'exit 130' HUP INT TERM
results=$folder/results listed=$folder/listed

run_tests() { # TARGET VARIABLE ARGUMENTS
    target=$1 variable=$2
    shift 2
    : >"$results"
    export "$variable=$results"
    # The tests mostly wait, so each core runs several. Many more than four cores' worth would fill the kernel's table of
    # neighbours, which all network namespaces share.
    cores=$(nproc)
    threads=$((${TESTS_PER_CORE:-4} * (cores < 4 ? cores : 4)))
    cargo test --locked --test "$target" -- --test-threads="${THREADS:-$threads}" "$@"
    code=$?
    # Every test that started has a row.
    cargo test --quiet --locked --test "$target" -- --list --format terse "$@" 2>/dev/null |
        sed -n 's/: test$//p' >"$listed"
    sort -o "$results" "$results"
    return $code
}

# Succeeds if the run had no filter, passed, and skipped no test. A skipped test passes but writes no row.
is_complete() { # FILTER
    [ -z "$1" ] && [ "$code" = 0 ] && [ -s "$results" ] &&
        [ "$(cut -f 1 "$results" | sort -u)" = "$(sort -u "$listed")" ]
}

# The start and the end of both awk programs: they count the rows and name the missing ones.
# shellcheck disable=SC2016,SC2034 # awk's own; used by those who source this
count_begin='BEGIN { FS = "\t"; while ((getline test <listed) > 0) expected[test] } { began[$1] }'
# shellcheck disable=SC2016,SC2034
count_end='END {
    for (test in expected) {
        count++
        if (!(test in began)) { missing++; names = names " " test }
    }
    printf "\n%s: %d of %d tests reported, %d failed, %d are missing%s\n", title, NR, count, failed, missing,
        missing && NR ? ":" names : ""
}'
