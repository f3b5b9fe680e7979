// The script of picored's status page. It draws status.json, which src/history/archive/page.rs describes.
"use strict";

// All times are in seconds since 1970.
const HOUR = 3600;
const DAY = 24 * HOUR;
const STALE_SECS = 13 * 60; // an unchanged status.json is written again after ten minutes
const REFRESH_SECS = 15;
const BRIEF_SECS = 120; // a shorter fault only marks its cell, so that failovers do not paint the whole bar
const FEW = 3; // more names than this are counted instead of listed
const MANY = 8; // more sites than this take less room each
const LISTED_MAX = 5; // further outages are folded away

const TITLE = document.title;
const TIME_FORMAT = new Intl.DateTimeFormat("en-GB", { day: "numeric", month: "short", hour: "2-digit", minute: "2-digit" });
const DAY_FORMAT = new Intl.DateTimeFormat("en-GB", { day: "numeric", month: "short", timeZone: "UTC" });
const LIST_FORMAT = new Intl.ListFormat("en-GB");

// The periods that the page can show, in the order of status.json. A cell of a bar is as long as one of the history's
// sums: an hour, or a day in UTC.
const PERIODS = [
  { days: 1, label: "24 hours", cellSecs: HOUR },
  { days: 30, label: "30 days", cellSecs: DAY },
  { days: 90, label: "90 days", cellSecs: DAY },
];
// The period that is drawn while the history is shorter than an hour. In the 24-hour bar, it would fill only one cell.
const FIRST_HOUR = { days: 1 / 24, label: "1 hour", cellSecs: 60 };

// The looks, each with its name in the legend. A look is the CSS class that colours a cell, a state or the banner.
const LOOKS = {
  up: "up", brief: "brief fault", partial: "partial outage", outage: "outage", planned: "maintenance", unknown: "not seen",
};

// The states of a site or a server. `look` is the CSS class. `now` describes the state while it lasts, and defaults to
// its name. `past` describes it in the list of outages.
const STATES = {
  up: { look: "up" },
  "on its standby": { look: "partial", now: "served by a standby", past: "was served by a standby" },
  "read-only": { look: "partial", now: "read-only on a standby", past: "was read-only on a standby" },
  overloaded: { look: "partial", past: "was overloaded" },
  flaky: { look: "partial", past: "failed some requests" },
  "partly down": { look: "partial", past: "was partly down" },
  down: { look: "outage", past: "was down" },
  failed: { look: "outage", now: "down", past: "was down" },
  unreachable: { look: "outage", past: "was unreachable" },
  maintenance: { look: "planned", past: "was in maintenance" },
  off: { look: "planned", past: "was off in maintenance" },
  left: { look: "planned" },
};

// The states of a site that its visitors may notice, the worst first.
const AFFECTED = ["down", "overloaded", "partly down", "read-only", "on its standby"];

// The footer's explanation of how uptime is counted.
const COUNTED = "A failure counts for its share of the visitors, until DNS has changed and the TTL has run out. " +
  "Faults of DNS or of your own network are not seen.";

// --- Elements ---

// Creates an element. Strings become text nodes, so markup in status.json is never interpreted.
function element(tag, properties, ...children) {
  const created = Object.assign(document.createElement(tag), properties);
  created.append(...children.flat().filter(Boolean));
  return created;
}

function note(text) {
  return element("p", { className: "note" }, text);
}

function caption(text, control) {
  return element("div", { className: "caption" }, element("h2", {}, text), control);
}

// Creates a <details> element. Its `id` lets it stay open when the page is drawn again. The function `content` is
// called only when the element is first opened.
function folded({ id, className = "", isOpen = false }, summary, content) {
  const open = document.getElementById(id)?.open ?? isOpen;
  const details = element("details", { id, className, open }, element("summary", { id: `${id}/summary` }, summary));

  function fill() {
    if (details.open && details.children.length === 1) details.append(content());
  }
  details.addEventListener("toggle", fill);
  fill();
  return details;
}

// --- Words ---

function clock(time) {
  return TIME_FORMAT.format(time * 1000);
}

function duration(secs) {
  const minutes = Math.round(secs / 60);
  if (secs < 120) return `${Math.ceil(secs)} s`;
  if (minutes < 60) return `${minutes} min`;
  if (secs >= 2 * DAY) return `${Number((secs / DAY).toFixed(1))} days`;
  return `${Math.floor(minutes / 60)} h` + (minutes % 60 ? ` ${minutes % 60} min` : "");
}

// Formats an uptime from 0 to 1. It rounds down, so that only a period without any loss shows 100 %.
function percent(uptime) {
  if (uptime === null) return "no data";
  return uptime === 1 ? "100 %" : `${(Math.floor(100_000 * uptime) / 1000).toFixed(3)} %`;
}

// Formats the percentage points by which the site's uptime exceeds that of its average server.
function gain({ site, average_server }) {
  if (site === null || average_server === null) return "no data";
  const points = (100 * (site - average_server)).toFixed(3);
  return Number(points) === 0 ? "0 %" : `${points > 0 ? "+" : ""}${points} %`;
}

function byName(a, b) {
  return a.localeCompare(b, "en", { numeric: true });
}

// Lists a few names, or counts many: "shop", "blog and shop", or "12 sites".
function named(names, plural) {
  return names.length > FEW ? `${names.length} ${plural}` : LIST_FORMAT.format([...names].sort(byName));
}

// Returns a phrase such as "blog and shop are down".
function sitesAre(sites, state) {
  return `${named(sites.map(site => site.app), "sites")} ${sites.length > 1 ? "are" : "is"} ${STATES[state]?.now ?? state}`;
}

// --- The present ---

// Returns the current state of a row, or "unknown" if the data is stale.
function stateOf({ isStale }, row) {
  return isStale ? "unknown" : row.condition;
}

function lookOf(state) {
  return STATES[state]?.look ?? "unknown";
}

// Creates the banner at the top of the page, and puts its headline into the page's title.
function banner(look, headline, lines = []) {
  document.title = `${headline} - ${TITLE}`;
  const items = lines.map(line => element("li", {}, line));
  return element("section", { id: "banner", className: `card ${look}` },
    element("span", { className: "sign", ariaHidden: "true" }),
    element("div", {}, element("h2", {}, headline), element("ul", {}, items)));
}

// Creates the banner for the most serious thing that is wrong now.
function verdict(view) {
  const { data, age } = view;
  if (view.isStale) {
    const how = age > 0 ? `${duration(age)} old` : "dated in the future";
    return banner("outage", "Out of date", [`These figures are ${how}. Try another server's page.`]);
  }
  if (data.daemon === "stopped") {
    return banner("outage", "picored is not running", ["No daemon answers here. Try another server's page."]);
  }

  const affected = AFFECTED.filter(state => sitesIn(view, state).length > 0);
  if (affected.length > 0) {
    const [headline, ...others] = affected.map(state => sitesAre(sitesIn(view, state), state));
    return banner(lookOf(affected[0]), headline, data.problems ?? others);
  }
  if (data.problems) {
    const [look, headline] = [["up", "All is well"], ["partial", "Degraded"], ["outage", "Critical"]][data.code];
    return banner(look, headline, data.problems);
  }
  return verdictWithoutOutage(view);
}

// Creates the banner for when no visitor is affected. A server may still have a fault, or a site be in maintenance.
function verdictWithoutOutage(view) {
  const { rows } = view.data;
  const faulty = rows.filter(row => row.node && ["partial", "outage"].includes(lookOf(stateOf(view, row))));
  const servers = [...new Set(faulty.map(row => row.node))];
  if (servers.length > 0) {
    const line = `${named(servers, "servers")} ${servers.length > 1 ? "have" : "has"} a fault`;
    return banner("partial", "Running on fewer servers", [line]);
  }

  const planned = sitesIn(view, "maintenance");
  if (planned.length > 0) return banner("planned", sitesAre(planned, "in maintenance"));

  const isKnown = rows.some(row => row.state === "up");
  return isKnown ? banner("up", "All is well") : banner("unknown", "No current data");
}

// Returns the rows of the sites that are in this state. A site's row is one without a `node`.
function sitesIn(view, state) {
  return view.data.rows.filter(row => !row.node && stateOf(view, row) === state);
}

// Says whether an address is published. `publish` is what picored wants. `shown` is what the app's handlers have
// applied, or null if that is not known.
function publication({ publish, shown }) {
  if (shown !== null) return shown ? "published" : "not published";
  if (publish !== null) return publish ? "should be published" : "should not be published";
  return "undecided";
}

// Creates the list of a server's addresses, with whether each is published. `present` is the app's entry in `why`,
// which only write-status supplies. The addresses often share their reason, so each reason is given once.
function addressList(present, node) {
  const addresses = present.addresses.filter(entry => entry.node === node);
  const line = entry => element("p", {}, `${entry.address} `, element("b", {}, publication(entry)));
  const has = (entry, flag) => entry.flags?.includes(flag);
  // An app without a handler publishes nothing. If it has backups, it chooses a server, as for a cron job.
  const isChosen = addresses.some(({ publish }) => publish) && present.addresses.some(entry => has(entry, "backup"));
  const lines = present.jobs.length > 0 ? addresses.map(line) : isChosen && element("p", {}, element("b", {}, "chosen"));
  const reasons = [...new Set(addresses.filter(entry => !has(entry, "well")).map(entry => entry.why))];
  return element("div", { className: "address" }, lines, reasons.map(why => element("p", {}, why)));
}

// --- Bars ---

// Returns the start, the length and the dates of the cells that all bars share. The first and the last cell lie only
// partly in the period.
function timeline({ days, label, cellSecs }, end) {
  const count = Math.round(days * DAY / cellSecs) + 1;
  const start = (Math.ceil(end / cellSecs) - count) * cellSecs;
  const format = cellSecs === DAY ? DAY_FORMAT : TIME_FORMAT;
  const dates = Array.from({ length: count }, (_, index) => format.format(1000 * (start + index * cellSecs)));
  return { label, start, cellSecs, dates };
}

// Returns the cells of a row's bar, each with the seconds that each look has lasted in it.
function cellsOf(row, { start, cellSecs, dates }) {
  const cells = dates.map(() => ({ up: 0, planned: 0, partial: 0, outage: 0 }));
  const indexAt = time => Math.floor((time - start) / cellSecs);

  for (const [unit, sums] of [[DAY, row.days], [HOUR, row.hours]]) {
    for (const [number, up, down, planned] of sums) {
      const cell = cells[indexAt(number * unit)];
      if (!cell || unit > cellSecs) continue;
      cell.up += up;
      cell.planned += planned;
      // A few seconds in a server's sum may be single failed checks.
      const isPartial = row.node ? down < BRIEF_SECS : row.partial?.includes(number * unit);
      cell[isPartial ? "partial" : "outage"] += down;
    }
  }

  for (const [from, secs, state] of row.spans) {
    const last = Math.min(indexAt(from + secs - 1), cells.length - 1);
    for (let index = Math.max(indexAt(from), 0); index <= last; index++) {
      const cellStart = start + index * cellSecs;
      cells[index][lookOf(state)] += Math.min(from + secs, cellStart + cellSecs) - Math.max(from, cellStart);
    }
  }
  return cells;
}

// Returns the worst look that occurs in a cell. A short partial outage counts as "brief".
function lookOfCell({ up, planned, partial, outage }) {
  if (outage > 0) return "outage";
  if (partial > 0) return partial < Math.min(BRIEF_SECS, up) ? "brief" : "partial";
  if (planned > 0) return "planned";
  return up > 0 ? "up" : "unknown";
}

function describeCell(cell) {
  const looks = ["outage", "partial", "planned"].filter(look => cell[look] > 0);
  return looks.map(look => `${LOOKS[look]} for ${duration(cell[look])}`).join(", ") || LOOKS[lookOfCell(cell)];
}

function bar(row, timeline) {
  const cells = cellsOf(row, timeline).map((cell, index) =>
    element("i", { className: lookOfCell(cell), title: `${timeline.dates[index]}: ${describeCell(cell)}` }));
  return element("span", { className: "bar", ariaHidden: "true" }, cells);
}

function axis({ label }) {
  const ends = [`${label} ago`, "now"].map(text => element("span", {}, text));
  return element("span", { className: "axis", ariaHidden: "true" }, ends);
}

function legend() {
  const entries = Object.entries(LOOKS).map(([look, name]) =>
    element("span", {}, element("span", { className: "bar" }, element("i", { className: look })), name));
  return element("p", { id: "legend", className: "note" }, entries);
}

// --- Sites ---

function uptimeTable(app, now) {
  const heads = PERIODS.map(({ days, label }) => element("th", { scope: "col" },
    label, now - app.since < days * DAY && element("small", {}, `${duration(now - app.since)} so far`)));
  const line = (className, label, cell) => element("tr", { className },
    element("th", { scope: "row" }, label), app.periods.map(period => element("td", {}, cell(period))));
  return element("table", {},
    element("tr", {}, element("td", {}), heads),
    line("main", "Site", period => percent(period.site)),
    line("", "Average server", period => percent(period.average_server)),
    line("", "Gained", gain),
    line("", "Visitors lost", period => duration(period.lost_ms / 1000)),
    line("", "Not seen", period => duration(period.unseen_secs)));
}

function heading(tag, name, state, uptime) {
  return element("span", { className: "head" },
    element(tag, {}, name),
    state && element("span", { className: `state ${lookOf(state)}` }, STATES[state]?.now ?? state),
    element("span", { className: "share" }, percent(uptime)));
}

function serverRow(view, row, present) {
  return element("div", { className: "row" },
    heading("h3", row.node, stateOf(view, row), row.uptime[view.chosen]),
    bar(row, view.timeline),
    present && addressList(present, row.node));
}

function appDetails(view, app) {
  const present = !view.isStale && view.data.why?.apps.find(({ name }) => name === app.name);
  return element("div", { className: "more" },
    present?.guard && element("p", {}, present.guard),
    // A fallback address has no server.
    app.site && present && addressList(present, ""),
    app.servers.map(row => serverRow(view, row, present)),
    app.site ? uptimeTable(app, view.data.report.now) : axis(view.timeline));
}

// Creates an app's part of the page: a summary that unfolds to show its servers.
function appSection(view, app) {
  const figures = app.periods[view.chosen];
  const summary = app.site
    ? [heading("h2", app.name, stateOf(view, app.site), figures.site), bar(app.site, view.timeline), axis(view.timeline)]
    : heading("h2", app.name, "", figures.average_server);

  // An app that is no site has only its servers' bars to show.
  const isOpen = view.data.report.apps.length <= FEW || !app.site;
  return folded({ id: `app/${app.name}`, className: "app", isOpen }, summary, () => appDetails(view, app));
}

// Returns the apps, each with the rows of its site and its servers. Sites whose visitors are affected come first, and
// apps that are not sites come last.
function sortedApps(view) {
  const apps = view.data.report.apps.map(app => {
    const rows = view.data.rows.filter(row => row.app === app.name).sort((a, b) => byName(a.node, b.node));
    return { ...app, site: rows.find(row => !row.node), servers: rows.filter(row => row.node) };
  });

  function rank({ site }) {
    if (!site) return AFFECTED.length + 1;
    const index = AFFECTED.indexOf(stateOf(view, site));
    return index < 0 ? AFFECTED.length : index;
  }
  return apps.sort((a, b) => rank(a) - rank(b) || byName(a.name, b.name));
}

function periodLinks(chosen) {
  const links = PERIODS.map(({ days, label }, index) =>
    element("a", { id: `days/${days}`, href: `#${days}`, ariaCurrent: index === chosen ? "true" : null }, label));
  return element("nav", { ariaLabel: "Period" }, links);
}

function sitesSection(view) {
  const apps = sortedApps(view).map(app => appSection(view, app));
  return element("section", {},
    caption("Sites", periodLinks(view.chosen)),
    element("div", { className: apps.length > MANY ? "card many" : "card" }, apps),
    legend());
}

// --- Outages ---

function describeOutage({ node, apps, state }, appCount) {
  const past = STATES[state]?.past ?? `was ${state}`;
  if (!node) return `${named(apps, "sites")} ${apps.length > 1 ? past.replace(/^was/, "were") : past}`;
  return apps.length === appCount ? `${node} ${past}` : `${node} (${named(apps, "apps")}) ${past}`;
}

function outageLine({ data, age, isStale }, outage) {
  const { node, state, began, secs, ongoing, lost_ms } = outage;
  // picored would have written the file again if the outage had ended.
  const length = ongoing ? `${duration(secs + (isStale ? 0 : Math.max(age, 0)))} so far` : duration(secs);
  const loss = `visitors lost ${ongoing ? "at least " : ""}${duration(lost_ms / 1000)}`;

  return element("li", { className: node ? "partial" : lookOf(state) },
    element("time", { className: "note" }, clock(began)),
    element("span", {}, `${describeOutage(outage, data.report.apps.length)} for ${length}`),
    lost_ms > 0 && element("span", { className: "note" }, loss));
}

function outageSection(view) {
  const { incidents } = view.data.report;
  const lines = incidents.map(outage => outageLine(view, outage));
  const earlier = lines.splice(LISTED_MAX);
  return element("section", { id: "outages" },
    caption("Last outages"),
    element("div", { className: "card" },
      lines.length > 0 ? element("ul", {}, lines) : note("None."),
      earlier.length > 0 && folded({ id: "earlier" }, "Earlier", () => element("ul", {}, earlier))));
}

// --- The page ---

// Returns the index in PERIODS of the period that the URL names, or else of the shortest that covers the whole history.
function chosenPeriod({ apps, now }) {
  const asked = PERIODS.findIndex(({ days }) => location.hash === `#${days}`);
  if (asked >= 0) return asked;

  const shortest = PERIODS.findIndex(({ days }) => apps.every(app => now - app.since <= days * DAY));
  return shortest >= 0 ? shortest : PERIODS.length - 1;
}

// Whether the whole history can be drawn as FIRST_HOUR. It must have no hourly sums, which cannot be split into
// minutes.
function fitsFirstHour({ report, rows }, end) {
  return report.apps.every(app => end - app.since <= HOUR) && rows.every(row => row.hours.length === 0);
}

function footer({ node, written, report, rows, why }) {
  const clockError = Math.abs(written - report.now);
  return element("footer", { className: "note" },
    element("p", { id: "updated" }, `Updated ${clock(written)}, your local time${node ? `, by ${node}` : ""}.`),
    clockError > 60 && note(`This server's clock is ${duration(clockError)} off. The times above are the cluster's.`),
    why?.short && note(why.short),
    element("p", { id: "counted" }, rows.some(row => !row.node) ? COUNTED : "No handler publishes a site yet."));
}

// Creates the <main> element from status.json. `age` is the number of seconds since that file was written.
function page(data, age) {
  if (!data.report && data.history) {
    return failure("status.json is from an earlier version", "The next run of write-status converts it.");
  }
  const isStale = Math.abs(age) > STALE_SECS;
  const chosen = chosenPeriod(data.report);
  const end = data.report.now + (isStale ? Math.max(age, 0) : 0);
  const drawn = chosen === 0 && fitsFirstHour(data, end) ? FIRST_HOUR : PERIODS[chosen];
  // The `view` that the functions above take. `chosen` is an index in PERIODS.
  const view = { data, age, isStale, chosen, timeline: timeline(drawn, end) };

  return element("main", {},
    verdict(view),
    data.report.apps.length > 0 && sitesSection(view),
    outageSection(view),
    footer(data));
}

// --- Loading ---

// Creates a <main> element that shows only an error.
function failure(headline, detail) {
  return element("main", {}, banner("outage", headline, [detail]));
}

// Fetches status.json, and returns the <main> element for it or for the error.
async function load() {
  let response, text;
  try {
    // The address of the page may hold a password, which fetch refuses. location.origin leaves it out.
    const url = new URL("status.json", location.origin + location.pathname);
    response = await fetch(url, { cache: "no-cache", signal: AbortSignal.timeout(10_000) });
    text = await response.text();
  } catch {
    return failure("Cannot load status.json", "The web server does not answer. Try another server's page.");
  }
  if (response.status === 404) return failure("status.json is missing", "picored has not written it yet.");
  if (!response.ok) return failure("Cannot load status.json", `The web server answers ${response.status}.`);
  // Prefer the web server's clock, because the one on this device may be wrong.
  const serverTime = (Date.parse(response.headers.get("Date")) || Date.now()) / 1000;
  try {
    const data = JSON.parse(text);
    return page(data, serverTime - data.written);
  } catch (error) {
    return failure("status.json is broken", `${error}`);
  }
}

// Loads the page again, and replaces it if it has changed. The keyboard's focus stays where it was.
async function refresh() {
  const loaded = await load();
  const [shown, focused] = [document.querySelector("main"), document.activeElement?.id];
  if (loaded.isEqualNode(shown)) return;
  shown.replaceWith(loaded);
  document.getElementById(focused)?.focus({ preventScroll: true });
}

refresh();
setInterval(refresh, REFRESH_SECS * 1000);
addEventListener("hashchange", refresh);
// Phones stop the timers of a page in the background.
document.addEventListener("visibilitychange", refresh);
