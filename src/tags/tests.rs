use super::*;

/// Other versions read these names.
#[test]
fn every_name_keeps_its_spelling() {
    for (name, text) in [
        (Name::Cluster, "cluster"),
        (Name::Version, "v"),
        (Name::Publish, "p"),
        (Name::PublishApp("web"), "p.web"),
        (Name::App("web"), "a.web"),
        (Name::Why("web"), "w.web"),
        (Name::Observer("web"), "o.web"),
        (Name::Maint("par1.example.net"), "m.par1.example.net"),
        (Name::Handler("dns.web"), "h.dns.web"),
        (Name::MaintWhy("par1.example.net"), "w.m.par1.example.net"),
        (Name::MaintEnd, "t.end"),
        (Name::Retest("dns"), "w.h.dns"),
        (Name::Fingerprint, "t.file"),
        (Name::Setup, "t.setup"),
        (Name::Changed, "t.changed"),
        (Name::Newcomer, "t.new"),
        (Name::Renewal, "t.renew"),
        (Name::Start, "t.start"),
        (Name::Claim, "t.claim"),
        (Name::Run, "t.run"),
        (Name::Until, "t.until"),
        (Name::Long, "t.long"),
    ] {
        assert_eq!((name.to_string(), Name::parse(text)), (text.to_owned(), Some(name)));
    }
    for other in ["", "a", "vv", "t.zone", "dc.a.web", "ü.ü"] {
        assert_eq!(Name::parse(other), None, "{other}");
    }
}

#[test]
fn the_filter_admits_every_start_of_a_name_and_no_absent_kind() {
    for name in ["v", "p.", "a.w", "a.ü", "cluster", "w.q.web"] {
        let filter = Index::of(&serf::encode_tags([(name, "")].into_iter()));
        for end in (1..=name.len()).filter(|&end| name.is_char_boundary(end)) {
            for middle in (1..=end).filter(|&middle| name.is_char_boundary(middle)) {
                assert!(filter.admits(&name[..middle], &name[middle..end]), "{name} {middle} {end}");
            }
        }
        assert!(!filter.admits("m.", "") && !filter.admits("w.l.", "web"), "{name}");
    }
}

#[test]
fn tags_are_found_by_their_whole_name() {
    let meta = serf::encode_tags([("a.web", "up"), ("a.web2", "down"), ("p.web", "x")].into_iter());
    let packed = Packed::new(&mut Tags::of(&meta).all());
    for tags in [Tags::of(&meta), Meta::from(&meta).tags(), packed.tags()] {
        let names = [Name::App("web"), Name::App("we"), Name::Publish, Name::Version];
        assert_eq!(names.map(|it| tags.get(it)), [Some("up"), None, None, None]);
        assert!(tags.each(Name::App).eq([("web", "up"), ("web2", "down")]));
        assert!(tags.starting(Name::App("web2")).eq([("web2", "down")]));
    }
}

#[test]
fn the_index_finds_what_a_reading_of_the_metadata_finds() {
    let long = "x".repeat(40);
    let tags =
        [("t.setup", &*long), ("t.start", "1"), ("a.web", "up"), ("v", ""), ("a.web", "down"), ("p", "x")];
    let whole = serf::encode_tags(tags.into_iter());
    let names = [Name::Setup, Name::Start, Name::App("web"), Name::App("w"), Name::Version, Name::Publish];
    assert_eq!(Meta::from(&whole).tags().get(Name::App("web")), Some("down"));

    // Cut it off at each byte, and damage each byte.
    for at in 0..whole.len() {
        let damaged = [&whole[..at], &[0xC0], &whole[at + 1..]].concat();
        for bytes in [&whole[..at], &damaged] {
            let meta = Meta::from(bytes);
            assert_eq!(names.map(|name| meta.tags().get(name)), names.map(|name| Tags::of(bytes).get(name)));
        }
    }
}

#[test]
fn only_versions_before_the_last_release_are_too_old() {
    assert!(["0.1.0", "0.9.0", "0.9.12"].into_iter().all(is_too_old));
    assert!(!["0.10.0", "0.11.3", "1.0.0", ""].into_iter().any(is_too_old));
}

#[test]
fn the_size_is_that_of_the_encoding() {
    let entries: Vec<Entry> = (0..300).map(|len| ("n".repeat(len), "v".repeat(300 - len))).collect();
    for count in 0..entries.len() {
        assert_eq!(size(&entries[..count]), encode(&entries[..count]).len());
    }
}
