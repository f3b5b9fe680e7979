//! The program's limits and their reasons.
//!
//! No buffer or queue grows beyond its limit, so the worst-case memory use can be calculated.
//!
//! The limits of the gossip use some words of memberlist and Serf, whose protocol picored speaks:
//!
//! - A *push/pull* is an exchange of the whole member list over TCP. Such a connection is a *stream*.
//! - An *incarnation* is a number that a member raises to outdate earlier gossip about itself, for example to *refute* that
//!   it is suspect or dead.
//! - An *intent* is Serf's announcement that a member joins or leaves. Its *Lamport time* is a counter that orders messages.
//! - A *broadcast* is a message that waits to be spread by gossip.

use core::time::Duration;

// Members and their tags.

/// Members in the table, including failed ones.
pub const MEMBERS_MAX: usize = 1_000;
/// The bytes of one member's metadata, which holds its tags in gossip (memberlist's `MetaMaxSize`).
pub const META_MAX: usize = 512;
/// The bytes of one member's *long tags*. If a member's tags exceed [`META_MAX`], peers fetch them all over TCP in this
/// form. The configuration may use half of this; the rest is for the texts that say why checks have failed.
pub const LONG_TAGS_MAX: usize = 48 * 1024;
/// The number of one member's long tags. An app has up to eight.
pub const LONG_TAGS_COUNT_MAX: usize = 1_024;
/// Servers in a configuration that needs long tags. Each change of long tags costs every node a push/pull.
pub const LONG_TAGS_NODES_MAX: usize = 64;
/// Servers times apps in a configuration that needs long tags. Every pass looks at each of these instances.
pub const INSTANCES_MAX: usize = 1_024;
/// A node's name in bytes (Serf's limit).
pub const NAME_MAX: usize = 128;
/// Members that are remembered after `picored forget` or `forget_after` has removed them, so that old gossip does not
/// bring them back. The oldest is dropped first.
pub const TOMBSTONES_MAX: usize = 256;
/// The highest accepted incarnation. A node near `u32::MAX` could no longer refute. At one refutation or tag change per
/// second, reaching this limit takes 95 years.
pub const INCARNATION_MAX: u32 = 3_000_000_000;
/// The highest accepted Lamport time in Serf's messages. A huge value would advance every node's clock and make other
/// messages look too old. At 1,000 messages per second, reaching this limit takes 30,000 years.
pub const LAMPORT_MAX: u64 = 1_000_000_000_000_000;

// Gossip over UDP.

/// A datagram that we send (memberlist's `UDPBufferSize`; fits an Ethernet frame with room to spare).
pub const PACKET_OUT_MAX: usize = 1_400;
/// The size of a received datagram, also after decompression.
pub const PACKET_IN_MAX: usize = 65_536;
/// Compound and compressed wrappers within each other. Real senders use two.
pub const NESTING_MAX: usize = 3;
/// Parts in one compound message that we send: memberlist 0.2.2 misparses 128 and more.
pub const COMPOUND_PARTS_MAX: usize = 127;
/// Messages handled from one datagram, after unpacking all wrappers.
pub const MESSAGES_PER_PACKET_MAX: usize = 512;
/// Compressed parts that are unpacked from one datagram. Real senders use one, and each takes a decoder of 60 KiB.
pub const INFLATED_PARTS_MAX: usize = 4;

// Gossip over TCP.

/// TCP streams open at once, inbound and outbound.
pub const STREAMS_MAX: usize = 32;
/// Streams reserved for this node's joins, push/pulls and TCP pings.
pub const OWN_STREAMS: usize = 8;
/// The bytes of one stream after decompression. 1,000 members of 700 bytes fit.
pub const STREAM_MAX: usize = 1 << 20;
/// Received bytes held by all streams together. Of these, [`STREAM_MAX`] are reserved for the streams that this node
/// opens.
pub const STREAMS_TOTAL_MAX: usize = 4 << 20;
/// Members in a push/pull, and names in Serf's user state. This exceeds the table's size, so that a larger peer's list
/// is still merged as far as it fits.
pub const STREAM_NODES_MAX: usize = 2 * MEMBERS_MAX;
/// Map entries and skipped values in one structure of a stream. The limit is low because an incomplete structure is
/// parsed again from its start whenever more bytes arrive.
pub const STREAM_VALUES_MAX: usize = 256;

// What the gossip protocol queues and remembers.

/// Broadcasts waiting: one for each member, and Serf intents.
pub const BROADCASTS_MAX: usize = MEMBERS_MAX + 256;
/// Serf intents remembered, so that each is passed on once.
pub const INTENTS_MAX: usize = 256;
/// Serf's user events and queries that are remembered, so that each is passed on and answered only once.
pub const SERF_SEEN_MAX: usize = 512;
/// Serf's user events and queries waiting to be passed on.
pub const SERF_PASSED_ON_MAX: usize = 64;
/// Messages of another application (`"peers": "memberlist"`) remembered for a minute, so that each is passed on once.
pub const USER_MESSAGES_MAX: usize = 4_096;
/// Our answer to a query, in bytes (Serf's `QueryResponseSizeLimit`).
pub const QUERY_RESPONSE_MAX: usize = 1_024;
/// Queries about keys that wait until the key file is written.
pub const KEY_QUERIES_MAX: usize = 16;
/// Gossip keys that a node holds at once. A packet that cannot be decrypted costs one attempt per key.
pub const KEYS_MAX: usize = 16;
/// Indirect pings that we relay for others at once (56 bytes each).
pub const RELAYS_MAX: usize = 32;
/// Small datagrams (acks, nacks, pings) waiting to be sent. For each of the [`WATCHES_MAX`] suspects, a node may ask
/// half of the members at once to ping it.
pub const REPLIES_MAX: usize = 256 + WATCHES_MAX * NODES_MAX / 2;
/// Entries of `join` being contacted at once. Not all need to be, because one peer's answer lists all the other
/// members.
pub const JOINS_MAX: usize = STREAMS_MAX / 2;
/// Host names of `join` being looked up at once.
pub const RESOLVES_MAX: usize = 4;

// The commands `ping` and `join`.

/// Operators' pings and joins running at once. Each uses a stream. Joins may use all but one of these, so that a ping
/// can always run.
pub const TRIES_MAX: usize = OWN_STREAMS / 2;
/// Control clients whose pings or joins are running or waiting to start.
pub const TRYING_CLIENTS_MAX: usize = 4;
/// Addresses of one `picored join`.
pub const JOIN_ONCE_MAX: usize = 16;
/// The timeout of `picored ping` for one member. It allows for a lost SYN, which is resent after 1 s.
pub const PING_TIME_MAX: Duration = Duration::from_secs(3);
/// The timeout of `picored join` for one target, including the look-up.
pub const JOIN_TIME_MAX: Duration = Duration::from_secs(20);
/// The timeout of a whole `ping` or `join` command. Remaining targets are skipped.
pub const TRYING_TIME_MAX: Duration = Duration::from_mins(2);

// The configuration.

/// Entries of `nodes`. The configuration is evaluated once for each of them.
pub const NODES_MAX: usize = 512;
/// Configured apps.
pub const APPS_MAX: usize = 64;
/// Checks of one app.
pub const CHECKS_MAX: usize = 16;
/// Addresses that one instance may publish. With [`MEMBERS_MAX`], this bounds a handler's input.
pub const ADDRESSES_PER_INSTANCE_MAX: usize = 8;
/// Configured handlers: one for each app, and some for all.
pub const HANDLERS_MAX: usize = APPS_MAX + 16;
/// Endpoints of `witness`.
pub const WITNESSES_MAX: usize = 32;
/// The text of `body_contains` or `body_equals`, in bytes.
pub const BODY_TEXT_MAX: usize = 64 * 1024;

// Checks and probes.

/// Requests that wait for a late answer at once. With HTTPS each is a child. This many serve all 64 sites of a slow server
/// once a minute, if an answer takes up to 15 s.
pub const LATE_REQUESTS_MAX: usize = 16;
/// Attempts (checks, witnesses, verify) under way at once. When the web server hangs, the checks of all apps hang too.
pub const ATTEMPTS_MAX: usize = 2 * APPS_MAX + 32 + LATE_REQUESTS_MAX;
/// Servers that one observer probes for an app with the setting `outside`. If every node is an observer, each probes
/// only two. Each server takes 10 bytes of the observer's gossip metadata.
pub const OBSERVED_MAX: usize = 4;
/// Suspects that a node pings every second, to find out early whether they are silent. Further suspects stay in DNS
/// until gossip declares them failed.
pub const WATCHES_MAX: usize = 4;
/// Attempts at once that go to witnesses and to other nodes' apps. That is enough for all addresses of two nodes.
pub const VERIFY_TRIES_MAX: usize = 2 * ADDRESSES_PER_INSTANCE_MAX;
/// The head of an HTTP response, including interim responses. Browsers and proxies with large buffers accept as much.
pub const HTTP_HEAD_MAX: usize = 64 * 1024;
/// The bytes of an HTTP body that a check searches. The check stores none of them, and few pages have a tenth of this.
pub const HTTP_BODY_MAX: usize = 16 << 20;
/// A reason shown to the operator, such as a check's output or an error, in bytes.
pub const REASON_MAX: usize = 200;

// Child processes and the runs of handlers.

/// Child processes at once: handlers, exec checks, look-ups.
pub const CHILDREN_MAX: usize = APPS_MAX + 64;
/// Runs and dry runs of `sync` and `picored1` handlers at once. Alerts and `fence` handlers never wait for these runs.
pub const RUNS_MAX: usize = 16;
/// Runs of one handler program at once, unless the setting `parallel` allows more. Even then, only this many of its
/// runs count towards [`RUNS_MAX`], so a DNS provider that hangs leaves room for the other programs.
pub const RUNS_PER_PROGRAM_MAX: usize = 4;
/// The highest value of a handler's `parallel`. At this value, removing a server from 64 sites takes two batches of
/// runs, which is fast enough even with Hetzner's slowest writes.
pub const PARALLEL_MAX: usize = 32;
/// The bytes that are kept from the end of a handler's output.
pub const OUTPUT_MAX: usize = 4 * 1024;

// Events and alerts.

/// Events queued for one `event` handler.
pub const HANDLER_QUEUE_MAX: usize = 256;
/// How long an event stays queued. It is long enough for the event to survive a time in which no node runs the handler.
pub const HANDLER_QUEUE_AGE_MAX: Duration = Duration::from_hours(1);
/// How long an alert stays queued. This outlasts a mail server that is down all night.
pub const ALERT_AGE_MAX: Duration = Duration::from_hours(24);
/// Events in one run of a handler with `group`: enough for a reboot with all apps.
/// Their text stays below Linux's limit of 128 KiB for a variable.
pub const GROUP_MAX: usize = 2 * APPS_MAX + 8;
/// Outages that a node tracks at once. Further outages are reported when others end.
pub const OUTAGES_MAX: usize = 256;
/// Entries in the *alert log* of an `event` handler, the list of sent alerts that the nodes share. After a network
/// split, one outage may have an entry from each side.
pub const SENT_ALERTS_MAX: usize = 2 * OUTAGES_MAX;
/// Recoveries in the alert log of an `event` handler. They are kept so that an outdated copy of the log from a peer
/// cannot make an outage look open again.
pub const SENT_RECOVERIES_MAX: usize = GROUP_MAX;

// What the nodes know about each other's runs.

/// Other nodes' runs that one handler waits for. Only a broken peer causes more.
pub const PEER_RUNS_MAX: usize = MEMBERS_MAX;
/// Nodes whose last run is listed in a job's *record*, which says what the job has published. Beyond this, the oldest
/// runs are dropped, and the record is assumed to include them.
pub const RECORD_RUNS_MAX: usize = 64;
/// A peer's tag or record is ignored if its run number is further ahead, so that a broken peer cannot use up the numbers.
/// A new node can still catch up with a cluster that has made a run every second for three years.
pub const RUN_NUMBER_JUMP_MAX: u32 = 100_000_000;
/// Peers that a node asks for their records when it starts. Asking all would take a million requests among 1,000 nodes.
pub const FETCH_PEERS_MAX: usize = 8;
/// Earlier published sets that one job remembers for the setting `max_remove`, which limits how fast addresses are
/// removed. Beyond this, the two oldest are joined.
pub const REMOVAL_HISTORY_MAX: usize = 16;

// Handlers in the style of Serf.

/// Members in all queued calls of a `serf` handler. One batch about every member fits with room to spare.
pub const SERF_LINES_MAX: usize = MEMBERS_MAX + HANDLER_QUEUE_MAX;
/// Members that `serf` handlers may know: the current ones and those forgotten in the last batch.
pub const SERF_KNOWN_MAX: usize = 2 * MEMBERS_MAX;

// The control socket and its commands.

/// Active overrides: a forced state and a maintenance for each local app, plus maintenance of other nodes.
pub const OVERRIDES_MAX: usize = 2 * APPS_MAX + 64;

/// Recent events that `events` shows.
pub const EVENTS_MAX: usize = 256;
/// Control connections at once. The oldest is closed first.
pub const CLIENTS_MAX: usize = 32;
/// A request on the control socket, in bytes.
pub const REQUEST_MAX: usize = 4 * 1024;
/// Bytes waiting for a client that does not read; beyond it the client is dropped.
pub const CLIENT_BACKLOG_MAX: usize = 1 << 20;
/// The longest reply. The driver disconnects a client whose backlog exceeds its limit.
pub const REPLY_MAX: usize = CLIENT_BACKLOG_MAX / 2;

// Files.

/// The configuration file, and the key and environment files beside it.
pub const CONFIG_FILE_MAX: usize = 1 << 20;

/// The state file. A thousand members with full tags take a third of this.
pub const STATE_FILE_MAX: usize = 4 << 20;

// The history of uptime.

/// Rows in the uptime history. A *row* is the history of one app on one server. This is enough for six apps on
/// [`NODES_MAX`] servers, and for some that were removed.
pub const HISTORY_ROWS_MAX: usize = 8 * NODES_MAX;
/// *Spans*, or stretches of time with one state, in one row. This is enough for about twenty outages. Older spans are
/// turned into *sums*, the totals of an hour or a day.
pub const HISTORY_SPANS_MAX: usize = 64;
/// Changes of DNS that a row still remembers from its spans that were turned into sums.
pub const HISTORY_DNS_CHANGES_MAX: usize = 4;
/// Sums in one row of the history: 91 for days and 26 for hours.
pub const HISTORY_SUMS_MAX: usize = 117;
/// The bytes of history rows that are sent to a peer in one answer. Both daemons hold them in memory meanwhile.
pub const HISTORY_ANSWER_MAX: usize = STREAM_MAX / 4;
/// The bytes of history spans that wait to be written.
pub const HISTORY_JOURNAL_MAX: usize = 256 * 1024;

// The event loop.

/// Datagrams read in one iteration of the loop, so that a flood does not delay deadlines.
pub const PACKETS_PER_TURN: usize = 64;
/// The minimum time between throttled log lines of one kind.
pub const LOG_REPEAT: Duration = Duration::from_mins(1);
/// How late the event loop may wake up before it counts as stalled.
pub const LATE: Duration = Duration::from_secs(2);
