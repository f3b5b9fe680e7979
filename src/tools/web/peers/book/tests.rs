use super::*;
use crate::encoding::json;
use crate::tools::web::hand_over::sites;

const PAR1: &str = "198.51.100.7";
const NYC1: &str = "192.0.2.5";
const LISTED: &str = r#""par1": { "publish": ["198.51.100.7"] }"#;
const WITH_NYC1: &str = r#""par1": { "publish": ["198.51.100.7"] }, "nyc1": { "publish": ["192.0.2.5"] }"#;

/// fra1, which makes one book after another.
#[derive(Default)]
struct Fra1 {
    book: Option<PeerBook>,
    is_pool: bool,
    is_starting: bool,
    history: Vec<&'static str>,
    now: u64,
}

impl Fra1 {
    /// Makes the next book with these other `nodes`, and returns the addresses with a lease.
    fn sees(&mut self, nodes: &str, members: &[Member]) -> Vec<String> {
        let file = format!(
            r#"{{ "keys": ["AAECAwQFBgcICQoLDA0ODw=="], "pool": {},
                  "nodes": {{ "fra1": {{ "publish": ["203.0.113.10"] }}, {nodes} }},
                  "apps": {{ "web": {{ "checks": [{{ "https": "https://www.example.com/" }}] }} }} }}"#,
            self.is_pool
        );
        let mut config = Config::parse(&file, "fra1", Ok(()), &mut |_| Err("no file".into())).unwrap();
        roster::complete(&mut config, members, &|_| None);
        let sighting = Sighting {
            plan: &sites::plan(&config, &config.servers[0]),
            config: Some(&config),
            members,
            is_complete: !self.is_starting,
            learned: &Learned::default(),
            has_history: &|name| self.history.contains(&name),
            now: self.now,
        };
        let (book, mut leased) = sighting.next_book(self.book.as_ref());
        leased.extend(book.advances.keys());
        self.book = Some(book);
        texts(&leased)
    }

    fn relayed(&self) -> Vec<String> {
        texts(&self.book.as_ref().unwrap().relayed)
    }

    fn peers(&self) -> Vec<String> {
        texts(self.book.as_ref().unwrap().sites["web"].peers.iter().map(|peer| &peer.addr))
    }
}

fn texts<'a>(addrs: impl IntoIterator<Item = &'a IpAddr>) -> Vec<String> {
    addrs.into_iter().map(IpAddr::to_string).collect()
}

fn member(name: &str, addr: &str, state: &str) -> Member {
    let text = format!(
        r#"{{ "name": "{name}", "address": "{addr}:7946", "state": "{state}", "version": "0.11.0",
              "apps": [{{ "name": "web" }}] }}"#
    );
    json::read(&text).unwrap()
}

#[test]
fn a_listed_address_has_a_lease_only_while_its_server_is_heard_there() {
    let mut fra1 = Fra1::default();
    assert_eq!(fra1.sees(LISTED, &[member("par1", PAR1, "alive")]), [PAR1]);
    for members in [
        vec![member("par1", PAR1, "suspect")],
        vec![member("par1", PAR1, "failed")],
        vec![member("par1", NYC1, "alive")],
        vec![],
    ] {
        assert_eq!(fra1.sees(LISTED, &members), [""; 0]);
        assert_eq!(fra1.relayed(), [PAR1], "it may still show the certificate");
    }
}

#[test]
fn a_new_server_has_a_lease_until_it_has_joined_or_for_three_days() {
    let par1 = || member("par1", PAR1, "alive");
    for has_joined in [false, true] {
        // A server of that name has existed before.
        let mut fra1 = Fra1 { history: vec!["nyc1"], ..Fra1::default() };
        fra1.sees(LISTED, &[par1()]);
        assert_eq!(fra1.sees(WITH_NYC1, &[par1()]), [NYC1, PAR1]);
        fra1.now += ADVANCE_SECS - 1;
        assert_eq!(fra1.sees(WITH_NYC1, &[par1()]), [NYC1, PAR1]);

        if has_joined {
            fra1.sees(WITH_NYC1, &[par1(), member("nyc1", NYC1, "failed")]);
        } else {
            fra1.now += 1;
        }
        assert_eq!(fra1.sees(WITH_NYC1, &[par1()]), [PAR1]);
    }
}

#[test]
fn a_server_that_joins_gives_no_lease_to_one_that_has_died_before() {
    let mut fra1 = Fra1::default();
    assert_eq!(fra1.sees(WITH_NYC1, &[]), [NYC1, PAR1]);
    fra1.history = vec!["par1", "nyc1"];
    assert_eq!(fra1.sees(WITH_NYC1, &[member("nyc1", NYC1, "alive")]), [NYC1]);
    assert_eq!(fra1.relayed(), [NYC1, PAR1]);
}

#[test]
fn a_pool_keeps_its_members_while_the_daemon_has_yet_to_join() {
    let mut fra1 = Fra1 { is_pool: true, ..Fra1::default() };
    fra1.sees(LISTED, &[member("par1", PAR1, "alive"), member("nyc1", NYC1, "alive")]);

    for (is_starting, known) in [(true, &[PAR1, NYC1][..]), (false, &[PAR1])] {
        fra1.is_starting = is_starting;
        assert_eq!(fra1.sees(LISTED, &[]), [""; 0]);
        assert_eq!(fra1.peers(), known);
        assert_eq!(fra1.relayed(), known);
        assert_eq!(fra1.book.as_ref().unwrap().senders.len(), known.len());
    }
}

#[test]
fn a_member_of_the_last_release_keeps_its_lease_without_the_daemon_but_not_when_it_dies() {
    let old = |state| Member { version: Some("0.10.0".into()), ..member("par1", PAR1, state) };
    let mut fra1 = Fra1::default();
    fra1.sees(LISTED, &[old("alive")]);
    assert_eq!(texts(fra1.book.as_ref().unwrap().advances.keys()), [PAR1]);
    assert_eq!(fra1.sees(LISTED, &[old("failed")]), [""; 0]);
}

/// All versions must derive the same.
#[test]
fn the_secret_is_the_first_block_of_the_key_stream() {
    let mut fra1 = Fra1::default();
    fra1.sees(LISTED, &[]);
    assert_eq!(fra1.book.unwrap().secrets, ["26670725b75e753bd81dfe1f86f3c4e0"]);
}
