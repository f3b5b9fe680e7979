# Adds what picored has reported to the history of the status page. write-status runs it, and sets `now`.
#
# Times are seconds since 1970. Quotes inside strings arrive as \u0022, so every quote begins or ends a string.
# The history is read and printed as these lines:
#
#   "clock":[SINCE,UNTIL,FROM,TO]   the history's start and end, and its last pause of more than a day
#   {"app":…,"node":…,"state":…,"absent":…,"days":[…],"hours":[…],"spans":[…]}
#
# The second kind is a row: an app on a server, or the site as a whole if "node" is empty. A span is [FROM,SECS,STATE].
# Old spans are summed up by the hour, and old hours by the day, as [NUMBER SINCE 1970,UP,DOWN,PLANNED]. Each second is
# in one list at most; unknown time is in none. The lists are limited by length, so a wrong date cannot expire them.
#
# The records to add follow, oldest first:
#
#   "why":{…}                                  the reply of `picored why` that belongs to the next sample
#   {"at":…,"members":[…],"unreachable":[…]}   a sample: the state of all servers and their apps
#   {"at":…,"time":…,"event":…}                an event: the exact time of a change between two samples
#   {"at":…,"gap":true}                        from here to the next sample, changes may be missing

BEGIN {
    CONVFMT = OFMT = "%.0f"
    HOUR = 3600
    DAY = 24 * HOUR
    SPANS_MAX = 60
    SUMS_MAX[HOUR] = 25
    SUMS_MAX[DAY] = 91
    # A server that is cut off sees the others fail for up to this long before it loses its quorum.
    CUT_OFF_SECS = 120
    OUTAGE = "^(down|partly down|failed|unreachable)$"
    since = until = pause_from = pause_to = 0
}

/^"clock":/ { read_clock() }
/^\{"app":/ { read_row() }
/^"why":/ { whys[records + 1] = $0 }
/^\{"at":/ { record[++records] = $0 }

END {
    # The clock is back from a short visit to the future. After other steps back, `advance` waits for it to catch up.
    if (now >= pause_from && now < pause_to - DAY && until < pause_to + 7 * DAY) drop_future()
    # An event may be about a server that only a later sample lists.
    for (at = 1; at <= records; at++) if (is_sample(at)) read_members(record[at])
    forget_facts()
    for (at = 1; at <= records; at++) replay(record[at])
    print_history()
}

# --- Reading ---

function text(json, key) {
    return match(json, "\"" key "\":\"[^\"]*") ? substr(json, RSTART + length(key) + 4, RLENGTH - length(key) - 4) : ""
}

function number(json, key) {
    return match(json, "\"" key "\":[0-9]+") ? substr(json, RSTART + length(key) + 3, RLENGTH - length(key) - 3) + 0 : 0
}

function until_quote(json) { return substr(json, 1, index(json, "\"") - 1) }
function is_listed(item, list) { return index("," list ",", "," item ",") > 0 }
function has_flag(entry, flag) { return entry ~ ("\"flags\":\\[[a-z\",]*\"" flag "\"") }
function is_sample(position) { return record[position] ~ /^\{"at":[0-9]+,"members":/ }
function min(a, b) { return a < b ? a : b }

# Puts the values of the current line's list of lists `key` into `values`, and returns their count.
function flatten(key, values,    list) {
    if (!match($0, "\"" key "\":\\[\\[")) return 0
    list = substr($0, RSTART + RLENGTH)
    list = substr(list, 1, index(list, "]]") - 1)
    gsub(/\[|\]|"/, "", list)
    return split(list, values, ",")
}

function unix_time(rfc3339,    part, year, days) {
    split(rfc3339, part, /[-T:Z]/)
    # Years begin in March here, so that the leap day comes last.
    year = part[1] - (part[2] + 0 < 3)
    days = 365 * year + int(year / 4) - int(year / 100) + int(year / 400) + int((153 * ((part[2] + 9) % 12) + 2) / 5)
    return (days + part[3] - 719469) * DAY + part[4] * HOUR + part[5] * 60 + part[6]
}

function row_of(app_name, node_name) {
    if (!((app_name, node_name) in row_number)) {
        row_number[app_name, node_name] = ++rows
        app[rows] = app_name
        node[rows] = node_name
        state[rows] = "unknown"
    }
    return row_number[app_name, node_name]
}

function read_clock(    value) {
    split($0, value, /[^0-9]+/)
    since = value[2] + 0
    if (value[3] + 0 > until) until = value[3] + 0
    pause_from = value[4] + 0
    pause_to = value[5] + 0
}

function read_row(    row, value, count, i) {
    # If both files are damaged, the rows of both arrive.
    if ((text($0, "app"), text($0, "node")) in row_number) return
    row = row_of(text($0, "app"), text($0, "node"))
    absent[row] = number($0, "absent")
    count = flatten("days", value)
    for (i = 1; i < count; i += 4) add_sum(row, DAY, value[i] + 0, value[i + 1], value[i + 2], value[i + 3])
    count = flatten("hours", value)
    for (i = 1; i < count; i += 4) add_sum(row, HOUR, value[i] + 0, value[i + 1], value[i + 2], value[i + 3])
    count = flatten("spans", value)
    for (i = 1; i < count; i += 3) add_span(row, value[i] + 0, value[i] + value[i + 1], value[i + 2])
    if (count && span_to[row, spans[row]] > until) until = span_to[row, spans[row]]
}

# --- From records to facts ---

function forget_facts() {
    split("", fact)
    addresses = is_sampled = 0
}

function replay(line,    time, exact, row) {
    time = number(line, "at")
    if (text(line, "time") != "") {
        exact = unix_time(text(line, "time"))
        # The end of an outage is rounded up, so that a very short one still counts.
        time = min(time, int(exact) + (exact > int(exact) && line ~ /"event":"(app-up|handler-done)"/))
    }
    # The first gap in the file of an earlier version is dated after the events that follow it.
    if (is_sampled || line !~ /"gap":true/) advance(time)
    if (is_sample(at)) learn_sample(line, whys[at], time)
    else if (line ~ /"gap":true/) forget_facts()
    else learn_event(line, text(line, "event"), time)
    for (row = 1; row <= rows; row++) if (node[row] != "") state[row] = is_blind ? "unknown" : server_state(row)
    for (row = 1; row <= rows; row++) if (node[row] == "") state[row] = is_blind ? "unknown" : site_state(row)
}

function learn_sample(line, why, time,    row, part, count, i) {
    # The quorum is pending in every failover between two servers.
    if (text(why, "waiting") == "" || text(why, "blocked_by") == "pending-quorum") is_blind = 0
    else go_blind(time, time)
    forget_facts()
    is_sampled = 1
    sampled_at = time
    read_members(line)
    count = split(why, part, /\{"name":"/)
    for (i = 2; i <= count; i++) read_addresses(until_quote(part[i]), part[i], text(why, "short") == "")
    for (row = 1; row <= rows; row++) {
        if (fact[row, "listed"]) absent[row] = 0
        look_ahead(row)
    }
    for (i = at + 1; i < records && !is_sample(i); i++) continue
    next_why = whys[i]
}

function read_members(line,    cut, unreachable, part, count, i, name, member, row, held, j) {
    cut = index(line, "\"unreachable\":[")
    unreachable = substr(line, cut)
    count = split(substr(line, 1, cut), part, /\{"name":"/)
    for (i = 2; i <= count; i++) {
        if (part[i] ~ /"apps":\[/) {
            name = until_quote(part[i])
            member = text(part[i], "state")
            # The member's "maint" follows its last app.
            for (j = i; j < count && part[j] !~ /"maint":\[/; j++) continue
            held = withdrawn_apps(part[j])
            continue
        }
        row = row_of(until_quote(part[i]), name)
        fact[row, "listed"] = 1
        fact[row, "member"] = member
        fact[row, "check"] = text(part[i], "state")
        fact[row, "withdrawn"] = is_listed("*", held) || is_listed(app[row], held)
        fact[row, "unreachable"] = index(unreachable, "{\"name\":\"" app[row] "\",\"node\":\"" name "\"}")
    }
}

function withdrawn_apps(json,    part, i, list) {
    for (i = split(json, part, /"apps":"/); i > 1; i--) list = list "," until_quote(part[i])
    return list
}

function read_addresses(name, json, is_complete,    part, count, i, site, server, handlers) {
    handlers = split(json, part, /\{"handler":"/) - 1
    if (handlers) {
        site = row_of(name, "")
        fact[site, "listed"] = 1
        fact[site, "complete"] = is_complete
        if (handlers == 1) fact[site, "handler"] = until_quote(part[2])
    }
    count = split(json, part, /\{"address":"/)
    for (i = 2; i <= count; i++) {
        server = text(part[i], "node") == "" ? 0 : row_of(name, text(part[i], "node"))
        if (has_flag(part[i], "serves")) fact[server, "serves"] = 1
        # A running server has taken over this address, and has its own entry.
        if (!site || has_flag(part[i], "reassigned")) continue
        address[++addresses] = until_quote(part[i])
        site_of[addresses] = site
        server_of[addresses] = server
        published[addresses] = may_be_published(part[i])
    }
}

function may_be_published(entry) {
    if (entry !~ /"shown":null/) return entry ~ /"shown":true/
    return entry !~ /"publish":false/ || has_flag(entry, "pending")
}

function learn_event(line, event, time,    block, its_app, its_node, row) {
    if (event == "no-quorum" || event == "waiting") {
        block = text(line, "blocked_by")
        # A stall is reported when it is over.
        if (block != "pending-quorum") go_blind(block == "stall" ? sampled_at : time, time)
        return
    }
    its_app = text(line, "app")
    its_node = text(line, "node")
    for (row = 1; row <= rows; row++) {
        if (node[row] != its_node || (its_app != "" && app[row] != its_app)) continue
        if (its_node == "") learn_site_event(row, event, line)
        else learn_server_event(row, event)
    }
}

function learn_server_event(row, event) {
    if (event ~ /^app-(up|down|maint)$/) fact[row, "check"] = substr(event, 5)
    if (event ~ /^app-(silent|unreachable|reachable)$/) fact[row, "unreachable"] = event != "app-reachable"
    if (event == "unreachable-but-serving") fact[row, "serves"] = 1
    if (event ~ /^node-(joined|recovered)$/) {
        fact[row, "member"] = "alive"
        fact[row, "serves"] = fact[row, "unreachable"] = 0
    }
    if (event ~ /^node-(suspect|failed|left)$/) {
        fact[row, "member"] = substr(event, 6)
        look_ahead(row)
    }
}

# An address counts as published as soon as it is wanted, and until it is known to be removed. Only the server that runs
# the handler has events for that. The others learn it from the next sample.
function learn_site_event(site, event, line,    i) {
    if (event != "publish" && text(line, "handler") != fact[site, "handler"]) return
    if (event == "handler-started") fact[site, "run"] = line
    for (i = 1; i <= addresses; i++) {
        if (site_of[i] != site) continue
        if (event == "publish" && is_listed(address[i], text(line, "addrs"))) published[i] = 1
        if (event == "handler-done" && fact[site, "run"] != "")
            published[i] = is_listed(address[i], text(fact[site, "run"], "addrs"))
    }
}

# Finds out how a suspicion ends: the server has failed, or only its picored has.
function look_ahead(row,    i, event) {
    if (fact[row, "member"] !~ /^(suspect|failed)$/) return
    for (i = at + 1; i <= records && (event = text(record[i], "event")) != ""; i++) {
        if (text(record[i], "node") != node[row]) continue
        if (event ~ /^node-(joined|recovered|left)$/) return
        if (event == "node-failed") fact[row, "member"] = "failed"
        # A later answer may come from a server that was really down in between.
        if (event == "unreachable-but-serving" && text(record[i], "app") == app[row] &&
            unix_time(text(record[i], "time")) < until + 15) fact[row, "serves"] = 1
    }
}

# This server cannot trust its view from `from` on. Failures that began just before, and still last, are taken back too.
function go_blind(from, time,    row, i) {
    if (is_sampled && !is_blind && time >= until - 1) {
        for (row = 1; row <= rows; row++)
            for (i = spans[row]; i > 0 && span_state[row, i] ~ /^(failed|unreachable)$/; i--)
                if (span_from[row, i] >= time - CUT_OFF_SECS) from = min(from, span_from[row, i])
        drop_spans_after(from)
    }
    is_blind = 1
}

# --- From facts to states ---

function is_dead(row) { return fact[row, "member"] == "failed" && !fact[row, "serves"] }

function server_state(row) {
    if (fact[row, "member"] == "left") return "left"
    if (fact[row, "check"] == "maint" || fact[row, "withdrawn"]) return "maintenance"
    if (is_dead(row)) return "failed"
    if (fact[row, "check"] == "down") return "down"
    if (fact[row, "unreachable"]) return "unreachable"
    # One event proves an outage. "Up" needs a sample, because events may be missing after a gap.
    return fact[row, "listed"] && fact[row, "member"] != "suspect" && fact[row, "check"] == "up" ? "up" : "unknown"
}

function site_state(site,    i, server, good, bad, unsure) {
    if (!fact[site, "complete"]) return "unknown"
    for (i = 1; i <= addresses; i++) {
        if (site_of[i] != site || !published[i]) continue
        server = server_of[i]
        # `maint on` waits for the removal, so a reboot in the same minute came after it.
        if (state[server] ~ /^(maintenance|left)$/ && is_removed_next(i)) continue
        # A fallback address has no server.
        if (!server || state[server] ~ OUTAGE || is_dead(server)) bad++
        else if (state[server] == "up") good++
        else unsure++
    }
    if (!good && !unsure) return "down"
    return bad ? "partly down" : unsure ? "unknown" : "up"
}

function is_removed_next(i,    rest, start) {
    if (!(start = index(next_why, "{\"name\":\"" app[site_of[i]] "\""))) return 0
    rest = substr(next_why, start)
    rest = substr(rest, 1, index(rest, "\"jobs\":["))
    if (!(start = index(rest, "{\"address\":\"" address[i] "\""))) return 1
    rest = substr(rest, start)
    match(rest, /"why":"[^"]*"/)
    return !may_be_published(substr(rest, 1, RSTART + RLENGTH))
}

# --- The history ---

# Extends each row's present state to `time`. No second is counted twice.
function advance(time,    row) {
    if (!until) since = until = time
    if (time <= until) return
    if (!is_sampled && time > until + DAY) {
        pause_from = until
        pause_to = time
    }
    for (row = 1; row <= rows; row++) {
        if (state[row] != "unknown") add_span(row, until, time, state[row])
        if (is_sampled && !fact[row, "listed"]) absent[row] += time - until
    }
    until = time
}

function add_span(row, from, to, its_state,    last) {
    last = spans[row]
    if (!last || span_to[row, last] != from || span_state[row, last] != its_state) {
        last = ++spans[row]
        span_from[row, last] = from
        span_state[row, last] = its_state
    }
    span_to[row, last] = to
}

function add_sum(row, unit, period, up, down, planned,    key) {
    key = row SUBSEP unit SUBSEP sums[row, unit]
    if (!sums[row, unit] || sum_period[key] != period) {
        sums[row, unit]++
        key = row SUBSEP unit SUBSEP sums[row, unit]
        sum_period[key] = period
        sum_up[key] = sum_down[key] = sum_planned[key] = 0
    }
    sum_up[key] += up
    sum_down[key] += down
    sum_planned[key] += planned
}

function drop_spans_after(time,    row) {
    for (row = 1; row <= rows; row++) {
        while (spans[row] && span_from[row, spans[row]] >= time) spans[row]--
        if (spans[row]) span_to[row, spans[row]] = min(span_to[row, spans[row]], time)
    }
}

function drop_future(    row, unit) {
    drop_spans_after(now)
    for (row = 1; row <= rows; row++)
        for (unit in SUMS_MAX)
            while (sums[row, unit] && sum_period[row, unit, sums[row, unit]] * unit > now) sums[row, unit]--
    until = now
    pause_from = pause_to = 0
}

function sum_span(row, from, to, its_state,    secs, is_up, is_down) {
    is_up = its_state == "up"
    is_down = its_state ~ OUTAGE
    for (; from < to; from += secs) {
        secs = min(to - from, HOUR - from % HOUR)
        add_sum(row, HOUR, int(from / HOUR), secs * is_up, secs * is_down, secs * (1 - is_up - is_down))
    }
}

# Returns the newest spans as JSON, and moves the others into the hours.
function fold_spans(row,    i, from, json) {
    for (i = 1; i <= spans[row]; i++) {
        from = span_from[row, i]
        if (i <= spans[row] - SPANS_MAX) sum_span(row, from, span_to[row, i], span_state[row, i])
        else json = json ",[" from "," (span_to[row, i] - from) ",\"" span_state[row, i] "\"]"
    }
    return substr(json, 2)
}

# Returns the newest sums as JSON. Older hours move into the days, and older days are dropped.
function fold_sums(row, unit,    i, key, json) {
    for (i = 1; i <= sums[row, unit]; i++) {
        key = row SUBSEP unit SUBSEP i
        if (i > sums[row, unit] - SUMS_MAX[unit])
            json = json ",[" sum_period[key] "," sum_up[key] "," sum_down[key] "," sum_planned[key] "]"
        else if (unit == HOUR)
            add_sum(row, DAY, int(sum_period[key] / 24), sum_up[key], sum_down[key], sum_planned[key])
    }
    return substr(json, 2)
}

function print_history(    row, its_spans, hours, days, comma) {
    printf "\"clock\":[%.0f,%.0f,%.0f,%.0f],\n\"rows\":[", since, until, pause_from, pause_to
    for (row = 1; row <= rows; row++) {
        if (absent[row] > 90 * DAY) continue
        its_spans = fold_spans(row)
        hours = fold_sums(row, HOUR)
        days = fold_sums(row, DAY)
        printf "%s\n{\"app\":\"%s\",\"node\":\"%s\",\"state\":\"%s\",", comma, app[row], node[row], state[row]
        printf "\"absent\":%d,\"days\":[%s],\"hours\":[%s],\"spans\":[%s]}", absent[row], days, hours, its_spans
        comma = ","
    }
    print "\n],"
}
