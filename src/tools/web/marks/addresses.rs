//! The marks that tell a web server where the other servers are, so that it needs no reload when they change.
//!
//! | Mark | Is |
//! | --- | --- |
//! | `peers/NAME` | A link to the list of the peers for this host name |
//! | `relay` | A link to the list of the servers that the relay asks |
//! | `senders/ADDRESS` | A link to `secrets/`, which has a file for each secret that is accepted, and the file `known`. This server's addresses lead to `own/`, which has only that. |
//!
//! A *list* is a folder in `lists/`, with a name such as `=SECRET,192.0.2.1,[2001:db8::1],`. Each web server has its own way to
//! read it. nginx resolves the link with `$realpath_root`. Caddy finds a file of the same name in it, with a wildcard.
//! Apache reads its file `text`.

use core::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::collections::BTreeMap;
use std::path::Path;
use std::{fs, io};

use super::files::{keep_only, set_file, set_link};
use super::lapsing::GRANTS;
use crate::encoding::json;
use crate::tools::host::file::{Access, Replacement};
use crate::tools::web::facts::book::{self, NO_SECRET, PeerBook};
use crate::tools::web::facts::plan::HandOverPlan;

/// A regular expression for the results of [`spelling`].
pub const SPELLING_PATTERN: &str = r"0x[0-9a-f]{8}|\[([0-9a-f]{4}:){6}[0-9.]+\]";
/// The same as hosts of Apache's workers, in which `$1` stands for any text.
pub const SPELLINGS: [&str; 2] = ["0x$1", "[$1.$2]"];
/// The longest name of a file, in bytes. It has room for six of the longest IPv6 addresses.
const NAME_MAX: usize = 255;
/// The file that shows that an address belongs to one of our servers.
const KNOWN: &str = "known";
const LOOPBACK: [IpAddr; 2] = [IpAddr::V4(Ipv4Addr::LOCALHOST), IpAddr::V6(Ipv6Addr::LOCALHOST)];

/// Makes the marks for this book, and stores it. The `plan` has adopted the book's peers.
pub fn write_book(plan: &HandOverPlan, book: &PeerBook) -> io::Result<()> {
    write_senders(&plan.marks, book)?;

    let relay = write_list(&plan.marks, NO_SECRET, &book.relayed)?;
    set_link(&plan.marks.join("relay"), &Path::new("lists").join(&relay))?;

    let folder = plan.marks.join("peers");
    fs::create_dir_all(&folder)?;
    let (mut lists, mut names) = (vec![relay], Vec::new());
    for site in &plan.sites {
        let peers = Vec::from_iter(plan.peers_of(site).iter().map(|(_, peer)| peer.addr));
        let list = write_list(&plan.marks, book.secret(), &peers)?;
        for name in site.all_names() {
            set_link(&folder.join(name), &Path::new("../lists").join(&list))?;
            names.push(name.clone());
        }
        lists.push(list);
    }
    keep_only(&folder, &names)?;
    keep_only(&plan.marks.join("lists"), &lists)?;

    if PeerBook::read(&plan.marks).as_ref() == Some(book) {
        return Ok(());
    }
    Replacement::of(&plan.marks.join(book::FILE), Access::Private).write(json::text(book).as_bytes())
}

/// Deletes all marks on the disk but the grants and the relay's list. The book keeps only that list, and which addresses are
/// not new to a later install.
pub fn keep_only_relay(plan: &HandOverPlan) -> io::Result<()> {
    let PeerBook { relayed, listed, .. } = PeerBook::read(&plan.marks).unwrap_or_default();
    let list = fs::read_link(plan.marks.join("relay")).unwrap_or_default();
    let list = list.file_name().unwrap_or_default().to_string_lossy().into_owned();

    keep_only(&plan.marks, &["relay", "lists", GRANTS].map(String::from))?;
    keep_only(&plan.marks.join("lists"), &[list])?;
    // Only Traefik's file is made from the book, and a full disk must not stop an uninstall.
    let book = PeerBook { relayed, listed, ..PeerBook::default() };
    let _ = fs::write(plan.marks.join(book::FILE), json::text(&book));
    Ok(())
}

fn write_senders(marks: &Path, book: &PeerBook) -> io::Result<()> {
    write_folder(&marks.join("secrets"), &[&book.secrets[..], &[KNOWN.into()]].concat())?;
    write_folder(&marks.join("own"), &[KNOWN.into()])?;

    // This server shows the secret to itself when it stands in for a dead peer, and must then say no.
    let mut senders = BTreeMap::from_iter(book.senders.iter().map(|addr| (addr.to_string(), "../secrets")));
    senders.extend(book.own.iter().chain(&LOOPBACK).map(|addr| (addr.to_string(), "../own")));
    let folder = marks.join("senders");
    fs::create_dir_all(&folder)?;
    for (sender, target) in &senders {
        set_link(&folder.join(sender), target.as_ref())?;
    }
    keep_only(&folder, &Vec::from_iter(senders.into_keys()))
}

/// Makes the folder have exactly these files.
fn write_folder(folder: &Path, names: &[String]) -> io::Result<()> {
    fs::create_dir_all(folder)?;
    for name in names {
        set_file(&folder.join(name))?;
    }
    keep_only(folder, names)
}

/// Makes the list of these addresses, as far as they fit into its name, and returns that name.
fn write_list(marks: &Path, secret: &str, addrs: &[IpAddr]) -> io::Result<String> {
    let (mut name, mut text) = (format!("={secret},"), format!("{secret},"));
    for &addr in addrs {
        let host = in_url(addr);
        if name.len() + host.len() < NAME_MAX {
            name += &format!("{host},");
            text += &format!("{addr}={},", spelling(addr));
        }
    }

    let folder = marks.join("lists").join(&name);
    fs::create_dir_all(&folder)?;
    set_file(&folder.join(&name))?;
    if fs::read_to_string(folder.join("text")).ok().as_ref() != Some(&text) {
        fs::write(folder.join("text"), text)?;
    }
    Ok(name)
}

/// The address as the host of a URL, with brackets if it is IPv6.
pub fn in_url(addr: IpAddr) -> String {
    if addr.is_ipv6() { format!("[{addr}]") } else { addr.to_string() }
}

/// The address as a host that no operator would write. Apache chooses its settings for a connection by the URL, and those of
/// picored must fit any address without touching the operator's own.
fn spelling(addr: IpAddr) -> String {
    match addr {
        // inet_aton(3) takes the whole address as one number.
        IpAddr::V4(addr) => format!("0x{:08x}", addr.to_bits()),
        // The last two groups may be written like an IPv4 address.
        IpAddr::V6(addr) => {
            let [start @ .., _, _] = addr.segments().map(|group| format!("{group:04x}"));
            let [.., a, b, c, d] = addr.octets();
            format!("[{}:{a}.{b}.{c}.{d}]", start.join(":"))
        }
    }
}
