//! The list of picored's own tags. `spelling.rs` says how each name is written, and `src/tags.md` describes the values.
//!
//! Many names consist of a fixed start and a *subject*, which is an app, a node or a handler: `a.web` has the subject
//! `web`. In the comments on [`Name`], "the node" is the one that has the tag, and "this app" is the subject.

/// The name of one of picored's own tags.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Name<'a> {
    Cluster,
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
    /// Why the dry runs of this handler fail.
    Retest(&'a str),
    /// What the name servers keep answering instead of this handler's published set.
    DnsDiffers(&'a str),
    /// The records of this handler's names that get no failover.
    Unmanaged(&'a str),
    /// A hash that changes when a dry run fails for a new reason.
    RetestHash,
    /// When this app's certificate expires, in seconds since 1970, once that is near.
    Certificate(&'a str),
    /// Which of this app's DNS names has no good certificate, and why.
    FailingName(&'a str),
    /// The number of this app's last failure, if `publish_max` keeps some of its servers out of DNS as backups.
    LastFailure(&'a str),
    /// The node takes itself for this app's primary. The value is its term.
    Writer(&'a str),
    /// Which data the node has, as the primary or a read-only standby of this app.
    Position(&'a str),
    /// Why the node's copies of this app's data keep failing.
    CopyFailure(&'a str),
    /// The node is a read-only standby of this app, and has no proof that it refuses writes.
    Writable(&'a str),
    /// The node was this app's only published server when its turn began.
    Place(&'a str),
    /// The verdict that the node has reached on its own instance of this app, if that is impaired or failing.
    Finding(&'a str),
    /// What this app's latest checks say, if that differs from the finding.
    Latest(&'a str),
    /// How this app is doing, while it fails only some checks.
    Strain(&'a str),
    /// This app's last page has lacked the text that its check looks for.
    MissingText(&'a str),
    /// The last release that the node got from `scripts/deploy`.
    Release,
    /// What this app's `version` setting has read, as a hash, with a number that rises with each change. It shows who has
    /// missed a release.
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
    /// The server that would make this node's renewal of a certificate fail.
    Renewal,
    /// The runs of `HANDLER` or `HANDLER.APP`.
    Handler(&'a str),
    /// A value that differs between a node's processes. It shows whether a server was off, or had only paused.
    Start,
    /// The node claims the turn of a rolling maintenance.
    Claim,
    /// When the node's turn ends at the latest, in seconds since 1970.
    Until,
    /// How far the turn of `maint run` is.
    Run,
    /// The hash of the long tags, as an [`super::Announcement`].
    Long,
}
