//! The SSH key of the copy. It is derived from the gossip key, so all servers have it without any exchange.
//!
//! This file also maintains the key's line in root's `authorized_keys`. That line lets the key run only
//! `picored __copy serve`, whose code is in `serve/`.

use std::fs;
use std::path::{Path, PathBuf};

use super::site::FOLDER;
use super::{crypto, disk};
use crate::config::Config;
use crate::driver::children::COPY;
use crate::wire::base64;

/// The step of `__copy` that sshd runs.
pub const SERVE: &str = "serve";
/// The comment that identifies picored's lines in `authorized_keys`.
const COMMENT: &str = "picored-copy";
const KIND: &str = "ssh-ed25519";
/// The options of the key in `authorized_keys`. Older versions of dropbear know these, but not `restrict`.
const RESTRICTIONS: &str = "no-port-forwarding,no-agent-forwarding,no-X11-forwarding,no-pty";
/// The length of a line of Base64 in a private key's file, as OpenSSH writes it.
const PEM_WIDTH: usize = 70;

pub struct SshKey {
    /// The 32 secret bytes from which the Ed25519 key pair is computed.
    seed: Vec<u8>,
}

impl SshKey {
    /// Derives one SSH key from each gossip key. The first is used to log in. The others are only accepted, which keeps
    /// the copy working while the operator replaces the gossip key.
    pub fn all(config: &Config) -> Result<Vec<Self>, String> {
        let keys = &config.agent.membership.keys.keys;
        if keys.is_empty() {
            return Err("\"copy\" needs a gossip key; add one from `picored keygen` to \"keys\"".into());
        }
        Ok(keys.iter().map(|key| Self { seed: crypto::sign(key.bytes(), COMMENT) }).collect())
    }

    /// The answer to a challenge, by which a server shows that it has this key too.
    pub fn proof(&self, challenge: &str) -> String {
        base64::encode(&crypto::sign(&self.seed, &format!("host {challenge}")))
    }

    /// Writes the private key to a file, and returns its path for `ssh -i`.
    pub fn write(&self) -> Result<PathBuf, String> {
        let path = Path::new(FOLDER).join("key");
        if fs::read_to_string(&path).ok() != Some(self.private_text()) {
            disk::replace(&path, &self.private_text())?;
        }
        Ok(path)
    }

    /// The public key in SSH's binary format.
    fn public_blob(&self) -> Vec<u8> {
        ssh_strings(&[KIND.as_bytes(), &crypto::public_key(&self.seed)])
    }

    /// The private key in the format of OpenSSH's PROTOCOL.key, without encryption.
    fn private_text(&self) -> String {
        // The private part has two equal check numbers (0 here), the public key, the seed with the public key, and a comment.
        // The bytes 1, 2, 3, … pad it to a multiple of 8.
        let pair = [&self.seed[..], &crypto::public_key(&self.seed)].concat();
        let mut private =
            [&[0; 8][..], &self.public_blob(), &ssh_strings(&[&pair, COMMENT.as_bytes()])].concat();
        private.extend((1..).take(private.len().next_multiple_of(8) - private.len()));

        // The head has the magic, the cipher, the key derivation and its options, and the number of keys.
        let head =
            [&b"openssh-key-v1\0"[..], &ssh_strings(&[b"none", b"none", b""]), &1_u32.to_be_bytes()].concat();
        let text = base64::encode(&[head, ssh_strings(&[&self.public_blob(), &private])].concat());
        let lines = Vec::from_iter(text.as_bytes().chunks(PEM_WIDTH).map(String::from_utf8_lossy));
        format!(
            "-----BEGIN OPENSSH PRIVATE KEY-----\n{}\n-----END OPENSSH PRIVATE KEY-----\n",
            lines.join("\n")
        )
    }
}

/// Encodes each item as an SSH string, which is its length and then its bytes (RFC 4251, 5).
fn ssh_strings(all: &[&[u8]]) -> Vec<u8> {
    all.iter()
        .flat_map(|bytes| (bytes.len() as u32).to_be_bytes().into_iter().chain(bytes.iter().copied()))
        .collect()
}

/// Replaces picored's lines in root's `authorized_keys` with one for each of `keys`. `program` and `config` are the
/// paths of picored and of its configuration. Returns whether the file has changed.
pub fn authorize(keys: &[SshKey], program: &str, config: &str) -> Result<bool, String> {
    if [program, config].iter().any(|path| path.contains(['\'', '"', '\\', '\n'])) {
        return Err(format!("{program} has a character in its path that sshd cannot take"));
    }
    let command = format!("'{program}' {COPY} {SERVE} '{config}'");
    let line = |key: &SshKey| {
        format!(
            "{RESTRICTIONS},command=\"{command}\" {KIND} {} {COMMENT}\n",
            base64::encode(&key.public_blob())
        )
    };

    let path = authorized_keys();
    let old = match fs::read(&path) {
        Err(_) if keys.is_empty() => return Ok(false),
        Err(_) if !path.exists() => Vec::new(),
        read => read.map_err(disk::error(&path))?,
    };
    let new = with_lines(&old, &String::from_iter(keys.iter().map(line)));
    if new != old {
        disk::replace(&path, &new)?;
    }
    Ok(new != old)
}

pub fn is_authorized(key: &SshKey) -> bool {
    let text = fs::read(authorized_keys()).unwrap_or_default();
    String::from_utf8_lossy(&text).contains(&base64::encode(&key.public_blob()))
}

/// The real path of root's `authorized_keys`. The file may be a link, as on Proxmox.
fn authorized_keys() -> PathBuf {
    let path = disk::roots_ssh_folder().join("authorized_keys");
    path.canonicalize().unwrap_or(path)
}

/// The content of `authorized_keys` with `ours` in place of picored's earlier lines.
fn with_lines(old: &[u8], ours: &str) -> Vec<u8> {
    let is_ours = |line: &&[u8]| {
        line.trim_ascii_end().ends_with(COMMENT.as_bytes()) && line.starts_with(RESTRICTIONS.as_bytes())
    };
    let (present, others): (Vec<_>, Vec<_>) = old.split_inclusive(|byte| *byte == b'\n').partition(is_ours);
    if present.concat() == ours.as_bytes() {
        return old.into();
    }

    let mut new = others.concat();
    if !ours.is_empty() && new.last().is_some_and(|last| *last != b'\n') {
        new.push(b'\n');
    }
    new.extend(ours.as_bytes());
    new
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_operators_own_keys_stay_as_they_are() {
        let ours = format!("{RESTRICTIONS},command=\"a\" {KIND} A {COMMENT}\n");
        let own = b"ssh-rsa B caf\xe9\r\nssh-rsa C picored-copy";

        let added = with_lines(own, &ours);
        assert_eq!(added, [own, &b"\n"[..], ours.as_bytes()].concat());
        assert_eq!(with_lines(&added, &ours), added);
        assert_eq!(with_lines(&added, ""), [own, &b"\n"[..]].concat());
        assert_eq!(with_lines(own, ""), own);
    }
}
