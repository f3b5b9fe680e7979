//! The faults in a web server's configuration that no request to a healthy site can show, and their remedies.
//!
//! The *sender* of a hand-over is the server that passes the request on, and the *peer* is the one that takes it. The
//! peer's connection comes from the sender, so a rule or an application that looks at that address mistakes a server for
//! the visitor.

/// A fault in a web server's configuration. [`Flaw::text`] has the message and the remedy for each one.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Flaw {
    /// This user may not read the configuration. Root may have read it during the installation.
    Unreadable,
    /// picored cannot read all of the configuration that the web server runs with.
    Unknown,
    /// picored's files repeat a setting of nginx that the operator has changed since.
    Outdated,
    /// nginx in a container waits too long for a connection to a stopped application.
    SlowConnection,
    /// Other rules stand above picored's line, and so get a request first.
    NotFirst,
    /// An `error_page` for 502 stands above picored's line. nginx uses it instead of picored's, which starts the
    /// hand-over.
    PageFirst,
    /// A location of nginx has error pages of its own, and so does not inherit picored's.
    LocationPages,
    /// A server block of nginx loses the error pages of the `http` block, because picored's line brings one of its own.
    HiddenPages,
    /// nginx reaches the application through an error page, as with `error_page 404 = /index.php`. A request gets only
    /// one error page, so picored's cannot follow.
    FrontController,
    /// nginx remembers which files exist, and so sees a new mark late.
    FileCache,
    /// nginx does not keep the body of a request, and so cannot send all of it to a peer.
    UnbufferedBody,
    /// The site asks for client certificates.
    ClientCertificates,
    /// A rule looks at the connection's address, which is the sender's after a hand-over.
    RuleForPeer,
    /// Caddy would give the application only the sender's address.
    PeersAddress,
    /// Caddy would give the application the visitor's address, but put the sender's into `X-Forwarded-For`.
    PeerInHeader,
    /// The operator's Caddyfile has a `handle_errors`, and picored's line brings another.
    OwnErrorRoutes,
}

impl Flaw {
    /// Whether nothing may be handed over with this flaw. A hand-over could then do harm, or would not work.
    pub fn forbids(self) -> bool {
        matches!(
            self,
            Self::Unknown
                | Self::UnbufferedBody
                | Self::ClientCertificates
                | Self::RuleForPeer
                | Self::PeersAddress
        )
    }

    /// The message for the operator, with the remedy.
    pub fn text(self) -> &'static str {
        match self {
            Self::Unreadable => {
                "picored's user may not read all of the web server's configuration, so only `picored install` or deploy notices a change there"
            }
            Self::Unknown => {
                "nothing is handed over, because picored cannot read all of the configuration that the web server runs with; \
                 see web-servers.md"
            }
            Self::SlowConnection => {
                "visitors wait for a container that has stopped; set proxy_connect_timeout or fastcgi_connect_timeout to 2s"
            }
            Self::Outdated => {
                "a setting of nginx has changed since picored copied it; run `picored install` or scripts/deploy"
            }
            Self::NotFirst => "other rules come before picored's line; move it to the top of the block",
            Self::PageFirst => {
                "an error_page for 502 comes before picored's line, and takes its place; move the line to the top of the block"
            }
            Self::LocationPages => {
                "a location has its own error_page, so a stopped application loses requests there; put \
                 `error_page 502 = @picored;` first in that location, and in a container also 504"
            }
            Self::HiddenPages => {
                "picored's line hides the error_page of the http block; repeat that in the server block"
            }
            Self::FrontController => {
                "a stopped application loses the requests that reach it by `error_page … =`; use try_files, or add \
                 `recursive_error_pages on;` to the server block"
            }
            Self::FileCache => {
                "open_file_cache delays the hand-over; move it into the locations for static files"
            }
            Self::UnbufferedBody => {
                "nothing is handed over with `request_buffering off`, because an upload could arrive cut short"
            }
            Self::ClientCertificates => {
                "nothing is handed over, because a client's certificate cannot be passed on"
            }
            Self::RuleForPeer => {
                "nothing is handed over, because $realip_remote_addr (nginx), remote_ip or {remote_host} (Caddy) or \
                 CONN_REMOTE_ADDR (Apache) would be a server instead of the visitor; see web-servers.md"
            }
            Self::PeersAddress => {
                "nothing is handed over, because the application would see a server instead of the visitor; add \
                 `header_up X-Forwarded-For {picored_visitor}` to each reverse_proxy, forward_auth and php_fastcgi, and \
                 `env REMOTE_ADDR {picored_visitor}` to php_fastcgi"
            }
            Self::PeerInHeader => {
                "an application that trusts X-Forwarded-For would take a visitor for a server; add `header_up \
                 X-Forwarded-For {picored_visitor}` to each php_fastcgi and reverse_proxy"
            }
            Self::OwnErrorRoutes => {
                "picored's line and your handle_errors can hide each other; see hand-over.md"
            }
        }
    }
}
