//! Finds out how Traefik gets its certificates, and for which names.
//!
//! A *resolver* is the part of Traefik's options that names a CA and a kind of challenge. picored can relay only HTTP-01
//! challenges, which arrive at port 80. Each resolver stores its certificates in a JSON file, usually `acme.json`.

use std::collections::BTreeMap;

use serde::Deserialize;

use super::TraefikServer;
use crate::encoding::json;
use crate::tools::web::facts::learned::Renewal;

/// A resolver's part of `acme.json`.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct StoredResolver {
    certificates: Option<Vec<StoredCertificate>>,
}

#[derive(Deserialize)]
struct StoredCertificate {
    domain: StoredDomain,
}

#[derive(Deserialize)]
struct StoredDomain {
    main: String,
    /// The certificate's further host names, besides `main`.
    #[serde(default)]
    sans: Vec<String>,
}

impl TraefikServer {
    /// The names of all resolvers.
    pub fn resolvers(&self) -> Vec<String> {
        self.options.names_below("certificatesresolvers")
    }

    /// The resolvers for which [`Self::renewal_source`] returns `source`.
    pub fn resolvers_with(&self, source: &str) -> Vec<String> {
        let mut resolvers = self.resolvers();
        resolvers.retain(|resolver| self.renewal_source(resolver) == Some(source));
        resolvers
    }

    /// How a resolver answers the CA, as a [`Renewal::source`]. It is `AT_PORT_80` for HTTP-01, and `OTHER` for
    /// TLS-ALPN, which cannot be relayed. It is `None` for DNS-01, which needs no relay, and if the resolver has no
    /// challenge.
    ///
    /// If a resolver has several challenges, Traefik prefers TLS-ALPN to HTTP-01.
    pub fn renewal_source(&self, resolver: &str) -> Option<&'static str> {
        if self.options.is_on(&acme_key(resolver, "dnschallenge")) {
            None
        } else if self.options.is_on(&acme_key(resolver, "tlschallenge")) {
            Some(Renewal::OTHER)
        } else if self.options.is_on(&acme_key(resolver, "httpchallenge")) {
            Some(Renewal::AT_PORT_80)
        } else {
            None
        }
    }

    /// The entry points (Traefik's ports) at which a resolver expects HTTP-01 challenges.
    pub fn challenge_entry_points(&self) -> Vec<String> {
        let mut expected = Vec::new();
        for resolver in self.resolvers_with(Renewal::AT_PORT_80) {
            expected.extend(self.options.get(&acme_key(&resolver, "httpchallenge.entrypoint")));
        }
        let mut names = self.entry_points();
        names.retain(|name| expected.contains(&name.as_str()));
        names
    }

    /// The host names in the certificates that a resolver has stored.
    pub fn certificate_names(&self, resolver: &str) -> Vec<String> {
        let mut names = Vec::new();
        for (name, stored) in self.read_storage(resolver).unwrap_or_default() {
            if !name.eq_ignore_ascii_case(resolver) {
                continue;
            }
            for StoredCertificate { domain } in stored.certificates.unwrap_or_default() {
                names.push(domain.main);
                names.extend(domain.sans);
            }
        }
        names
    }

    /// Reads the file with a resolver's certificates, which may have those of other resolvers too.
    fn read_storage(&self, resolver: &str) -> Option<BTreeMap<String, StoredResolver>> {
        let storage = self.options.get(&acme_key(resolver, "storage")).unwrap_or("acme.json");
        // The path is relative to the working folder of Traefik's process (`front`), and is read in its container if it
        // has one.
        let text = self.instance.place.text(&self.instance.front()?.absolute(storage)).ok()?;
        json::read(&text).ok()
    }
}

/// The key of one of a resolver's options.
fn acme_key(resolver: &str, option: &str) -> String {
    format!("certificatesresolvers.{resolver}.acme.{option}")
}
