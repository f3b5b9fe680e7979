# shellcheck shell=sh
# record.sh: lets shell scripts record their results in tests/FIGURES.md. See record.py.
# On a busy machine, it ends a script that is to record.

if [ -n "${FIGURES:-}${README:-}" ]; then
    PYTHONPATH=tests/bench python3 -B -c 'import record; record.require_idle(record.page())' || exit 1
fi

# record BLOCK CONDITION... <OUTPUT: replaces the block if FIGURES is set and the command CONDITION succeeds.
record() {
    [ -n "${FIGURES:-}${README:-}" ] || return 0
    block=$1
    shift
    if "$@"; then extent=complete; else extent=incomplete; fi
    python3 -B tests/bench/record_output.py "$block" "$extent"
}
