# Shows the output of `picored doctor --json` for scripts/deploy: all of it with show=report, or with show=plan only what
# the handlers would change.

# doctor's strings have no control characters, so only quotes and backslashes are escaped.
function field(key,    rest, value, letter, i) {
    if (!match($0, "[{,]\"" key "\":\"")) return ""
    rest = substr($0, RSTART + RLENGTH)
    for (i = 1; i <= length(rest) && (letter = substr(rest, i, 1)) != "\""; i++)
        value = value (letter == "\\" ? substr(rest, ++i, 1) : letter)
    return value
}

function row(verdict, what, text) { printf "  %-4s  %-12s  %s\n", verdict, what, text }

{ verdict = field("verdict") }
verdict != "" { has_results = 1 }

# The last line, or an error of ssh.
show == "report" && verdict == "" { print "  " (field("text") == "" ? $0 : field("text")) }
show == "report" && verdict != "" {
    row(verdict == "fail" ? "FAIL" : verdict, field("test") " " field("name"), field("text"))
    if (field("advice") != "") row("", "", field("advice"))
}

show == "plan" && field("app") != "" && !seen[$0]++ {
    print "  " field("name") " " field("text")
    has_plan = 1
}

END {
    if (show == "plan" && !has_plan)
        print (has_results ? "  unknown, because no handler could make a dry run" : "  see the handlers' lines above")
}
