//! The list of picored's own tags. `spelling.rs` says how each name is written, and `src/tags.md` describes the values.
//!
//! Many names consist of a fixed start and a *subject*, which is an app, a node or a handler: `a.web` has the subject
//! `web`. In the comments on [`Name`], "the node" is the one that has the tag, and "this app" is the subject.

/// The name of one of picored's own tags.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Name<'a> {
    /// The cluster's name.
    Cluster,
    /// The version of picored that the node runs.
    Version,
    /// The addresses to publish for the node.
    Publish,
    /// The addresses to publish for this app.
    PublishApp(&'a str),
    /// The state of this app.
    App(&'a str),
    /// Why this app is down or in maintenance.
    Why(&'a str),
    /// What the node has observed of this app on other servers.
    Observer(&'a str),
    /// The apps of this other node that the node has put into maintenance.
    Maint(&'a str),
    /// Why the node has put this other node into maintenance.
    MaintWhy(&'a str),
    /// When the maintenance that was set on the node itself ends, in seconds since 1970.
    MaintEnd,
    /// Why the dry runs of this handler fail. With the setting `retest`, a node regularly runs a handler without making
    /// changes, to see that it would work.
    Retest(&'a str),
    /// How the name servers' answers keep differing from this handler's published set.
    DnsDiffers(&'a str),
    /// Other DNS records of this handler's names, which the handler does not update in a failover.
    Unmanaged(&'a str),
    /// A hash of the reasons in the node's `Retest` tags. It changes when a dry run fails for a new reason.
    RetestHash,
    /// When this app's certificate expires, in seconds since 1970, once that is near.
    Certificate(&'a str),
    /// Which of this app's DNS names has no good certificate, and why.
    FailingName(&'a str),
    /// A number that orders the servers by their last failure of this app: the highest has failed last. It is used if
    /// `publish_max` keeps some servers out of DNS as spares, to prefer the steadiest.
    LastFailure(&'a str),
    /// The node considers itself this app's primary. The value is its term.
    Writer(&'a str),
    /// Which data the node has, as the primary or a read-only standby of this app.
    Position(&'a str),
    /// Why the node's copies of this app's data keep failing.
    CopyFailure(&'a str),
    /// The node is a read-only standby of this app, and has no proof that it refuses writes.
    Writable(&'a str),
    /// The node was this app's only published server when its turn began. The value is `serves`, `stays` or `returns`.
    Place(&'a str),
    /// The verdict that the node has reached on its own instance of this app, if that says more than the app's state.
    Finding(&'a str),
    /// What this app's latest checks say, if the verdict hides that.
    Latest(&'a str),
    /// How this app is doing, while it fails only some checks.
    Strain(&'a str),
    /// This app's last page has lacked the text that its check looks for.
    Unexpected(&'a str),
    /// The last release that the node got from `scripts/deploy`.
    Release,
    /// Which release of this app the node serves: a hash of the content that the app's `version` setting points to, and
    /// a number that rises with each change. It shows who has missed a release.
    Content(&'a str),
    /// How the node's release of this site differs from the latest. A server that is up to date has no such tag.
    Copy(&'a str),
    /// Why the node, as a runner, does not publish this other node yet.
    HeldOut(&'a str),
    /// The node has heavy packet loss.
    PacketLoss,
    /// Why the node cannot write its state file.
    Disk,
    /// The handler that has closed the node's door, so that it refuses visitors.
    Door,
    /// Hashes of the settings that all nodes must share.
    Fingerprint,
    /// Hashes of the node's `nodes` setting, its checks and its alerts.
    Setup,
    /// When the settings or the secrets of one of the node's handlers last changed, in seconds since 1970.
    Changed,
    /// The node is new, and no other server has reached its web port yet.
    Newcomer,
    /// The current address of the host name in the node's `publish`.
    Host,
    /// Another server, whose web server would make the node's renewal of a certificate fail.
    Renewal,
    /// Whether the node can run a handler, and the number and hash of its last run. The subject is `HANDLER` or
    /// `HANDLER.APP`.
    Handler(&'a str),
    /// A random value that the node's process chooses at its start. It shows whether a server was off, or had only
    /// paused.
    Start,
    /// The node asks for the next turn.
    Claim,
    /// When the node's turn ends at the latest, in seconds since 1970.
    Until,
    /// How far the turn of `maint run` is.
    Run,
    /// The hash of the *long tags*, the complete set of tags that travels separately if it is too large for gossip. See
    /// [`super::Announcement`].
    Long,
}
