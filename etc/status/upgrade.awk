# Converts the status.json of versions 0.2 (format 1) and 0.3 (format 2) to rows of picored's history. write-status runs
# it once. src/history/README.md describes all three formats. Quotes inside strings arrive as \u0022.

BEGIN {
    CONVFMT = OFMT = "%.0f"
    count = split("up,left,maintenance,off,partly down,down,recovered,unreachable,failed", states, ",")
    for (i = 1; i <= count; i++) NUMBER[states[i]] = i - 1
}

/^\{"written":[0-9]+,$/ { written = substr($0, 12) + 0; has_rows = 0 }
/^"clock":\[[0-9]+,[0-9]+,/ { split($0, clock, ","); has_rows = 1 }
/^\{"app":"[^"]*","node":"[^"]*",[^{}]*"spans":\[(\[[0-9]+,[0-9]+,"[a-z ]+"\],?)*\]\},?$/ { convert_row() }
/^\{"at":[0-9]+,.*\},?$/ && !has_rows { replay(); last_run = written }
END { advance(last_run); forget() }

function text(json, key) {
    return match(json, "\"" key "\":\"[^\"]*") ? substr(json, RSTART + length(key) + 4, RLENGTH - length(key) - 4) : ""
}

# These versions did not know a server's share of the visitors. The site's own row has all of their loss.
function span(node, from, to, state) { return from " " to " 0 " NUMBER[state] " " (node == "" && state != "up") " 0 " }

# --- Format 2 has rows already ---

function convert_row(    node, value, count, i, spans) {
    node = text($0, "node")
    count = flatten("spans", value)
    for (i = 1; i < count; i += 3) spans = spans span(node, value[i], value[i] + value[i + 1], value[i + 2])
    print text($0, "app") "\t" node "\t" (count ? value[1] : clock[2] + 0) "\t" sums(node, "days", 86400) sums(node, "hours", 3600) "\t" spans
}

function sums(node, key, unit,    value, count, i, up, down, planned, all) {
    count = flatten(key, value)
    for (i = 1; i < count; i += 4) {
        up = value[i + 1]; down = value[i + 2]; planned = value[i + 3]
        all = all value[i] * unit " " 64 * (up + down + planned) " " (node == "") * down * 1000 " " down " " planned " " up " "
    }
    return all
}

# Puts the values of the current line's list of lists `key` into `values`, and returns their count.
function flatten(key, values,    list) {
    if (!match($0, "\"" key "\":\\[\\[")) return 0
    list = substr($0, RSTART + RLENGTH)
    list = substr(list, 1, index(list, "]]") - 1)
    gsub(/\[|\]|"/, "", list)
    return split(list, values, ",")
}

# --- Format 1 has samples, the events between them, and gaps ---

function replay(    time, event, row, part) {
    time = substr($0, 7) + 0
    event = text($0, "event")
    if (event != "") {
        # An event is less than a day older than its record. The end of an outage is rounded up.
        split(text($0, "time"), part, /[T:Z]/)
        time -= (time + 86400 - (part[2] * 3600 + part[3] * 60 + int(part[4] + (event == "app-up") * 0.999))) % 86400
        if (time < substr($0, 7) - 86000) time += 86400
    }
    advance(time)
    if (event == "") forget()
    if ($0 ~ /"members":/) read_sample()
    for (row in member) {
        if (event == "" || node_of[row] != text($0, "node")) continue
        if (event ~ /^app-/ && app_of[row] == text($0, "app")) check[row] = substr(event, 5)
        if (event !~ /^node-/) continue
        # A suspicion that ends in a failure was one.
        if (event == "node-failed" && member[row] == "suspect") print_span(row, suspected[row], until, "failed")
        if (event == "node-suspect") suspected[row] = until
        member[row] = substr(event, 6)
        if (event ~ /joined|recovered/) unreachable[row] = 0
    }
}

function read_sample(    cut, part, count, i, j, name, its_state, held, row) {
    cut = index($0, "\"unreachable\":[")
    count = split(substr($0, 1, cut), part, /\{"name":/)
    for (i = 2; i <= count; i++) {
        split(part[i], name, "\"")
        if (part[i] ~ /"apps":\[/) {
            server = name[2]
            its_state = text(part[i], "state")
            # The member's "maint" follows its last app.
            for (j = i; j < count && part[j] !~ /"maint":\[/; j++) continue
            held = part[j]
            gsub(/"held_by":"[^"]*"|^.*"maint":|"apps":/, "", held)
            gsub(/"/, ",", held)
            continue
        }
        row = name[2] "\t" server
        app_of[row] = name[2]; node_of[row] = server; member[row] = its_state; suspected[row] = until
        check[row] = text(part[i], "state")
        withdrawn[row] = index(held, ",*,") || index(held, "," name[2] ",")
        unreachable[row] = index(substr($0, cut), "{\"name\":\"" name[2] "\",\"node\":\"" server "\"}")
    }
}

function forget() { split("", member) }

function advance(time,    row, state) {
    for (row in member) {
        state = check[row] == "up" && member[row] != "suspect" ? "up" : ""
        if (unreachable[row]) state = "unreachable"
        if (check[row] == "down") state = "down"
        if (member[row] == "failed") state = "failed"
        if (check[row] == "maint" || withdrawn[row]) state = "maintenance"
        if (member[row] == "left") state = "left"
        if (state != "") print_span(row, until, time, state)
    }
    if (time > until) until = time
}

function print_span(row, from, to, state) { if (from < to) print row "\t0\t\t" span(node_of[row], from, to, state) }
