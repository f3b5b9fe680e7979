//! Reads the names, dates and key of an X.509 certificate (RFC 5280, 4.1), which rustls does not hand out.

/// The DER tag of the optional version.
const VERSION: u8 = 0xa0;
/// The DER tag of a time whose year has two digits.
const UTC_TIME: u8 = 0x17;
/// The object identifiers of the attributes that name an issuer best: common name, unit and organisation.
const NAME_PARTS: [&[u8]; 3] = [&[0x55, 4, 3], &[0x55, 4, 11], &[0x55, 4, 10]];

/// The fields of a certificate that picored needs.
pub struct Certificate<'a> {
    /// The name of the CA that has signed it, in DER.
    pub issuer: &'a [u8],
    /// The certificate's own name, in DER.
    pub subject: &'a [u8],
    /// The value of subjectPublicKeyInfo.
    pub public_key: &'a [u8],
    /// The start of the validity, in Unix time.
    pub not_before: u64,
    /// The end of the validity, in Unix time.
    pub not_after: u64,
}

impl<'a> Certificate<'a> {
    pub fn parse(der: &'a [u8]) -> Option<Self> {
        // A certificate is a sequence whose first element is the signed part (tbsCertificate).
        let (_, signed) = elements(elements(der).next()?.1).next()?;
        // Skip the optional version, the serial number and the signature's algorithm. The next fields are the issuer,
        // the validity, the subject and the key.
        let mut fields =
            elements(signed).skip_while(|(tag, _)| *tag == VERSION).skip(2).map(|(_, value)| value);
        let issuer = fields.next()?;
        let mut validity = elements(fields.next()?).map(time);
        let subject = fields.next()?;
        let not_before = validity.next()??;
        let not_after = validity.next()??;
        Some(Self { issuer, subject, public_key: fields.next()?, not_before, not_after })
    }

    pub fn is_self_signed(&self) -> bool {
        self.issuer == self.subject
    }

    pub fn common_name(&self) -> Option<&'a [u8]> {
        attribute_value(self.subject, NAME_PARTS[0])
    }

    /// The issuer's name, for use in a message.
    pub fn issuer_name(&self) -> String {
        let name = NAME_PARTS.into_iter().find_map(|id| attribute_value(self.issuer, id));
        String::from_utf8_lossy(name.unwrap_or_default()).into()
    }
}

/// Returns the value of the attribute with the object identifier `wanted` in a distinguished name.
fn attribute_value<'a>(name: &'a [u8], wanted: &[u8]) -> Option<&'a [u8]> {
    elements(name).find_map(|(_, set)| {
        let (_, attribute) = elements(set).next()?;
        let mut parts = elements(attribute).map(|(_, value)| value);
        let id = parts.next()?;
        if id == wanted { parts.next() } else { None }
    })
}

/// Returns the tag and the value of each DER element. It stops at the first malformed one.
fn elements(mut rest: &[u8]) -> impl Iterator<Item = (u8, &[u8])> {
    core::iter::from_fn(move || {
        let (tag, value, after) = element(rest)?;
        rest = after;
        Some((tag, value))
    })
}

/// Returns the tag and the value of the first DER element, and the bytes after it.
pub fn element(der: &[u8]) -> Option<(u8, &[u8], &[u8])> {
    let (&[tag, first], after) = der.split_first_chunk()?;
    // A length below 128 is one byte. Otherwise the first byte says how many bytes of length follow.
    let (length, after) = match first {
        ..=0x7f => (usize::from(first), after),
        0x81..=0x83 => {
            let (digits, after) = after.split_at_checked(usize::from(first - 0x80))?;
            (digits.iter().fold(0, |length, &digit| length << 8 | usize::from(digit)), after)
        }
        _ => return None,
    };
    let (value, after) = after.split_at_checked(length)?;
    Some((tag, value, after))
}

/// Converts a DER time, `YYMMDDHHMMSSZ` or `YYYYMMDDHHMMSSZ`, to Unix time. A date before 1970 becomes 0.
fn time((tag, text): (u8, &[u8])) -> Option<u64> {
    let pair = |digits: &[u8]| core::str::from_utf8(digits).ok()?.parse::<u8>().ok().map(u64::from);
    let mut pairs = text.strip_suffix(b"Z")?.chunks(2).map(pair);
    let mut next = || pairs.next().flatten();
    // A year of two digits is from 1950 to 2049.
    let year = match (tag, next()?) {
        (UTC_TIME, year @ ..50) => 2000 + year,
        (UTC_TIME, year) => 1900 + year,
        (_, century) => century * 100 + next()?,
    };
    let (month, day, hour, minute, second) = (next()?, next()?, next()?, next()?, next()?);
    // Years begin in March here, so that the leap day comes last (H. Hinnant, `days_from_civil`).
    let (year, month) = if month < 3 { (year.checked_sub(1)?, month + 9) } else { (year, month - 3) };
    let days = 365 * year + year / 4 - year / 100 + year / 400 + (153 * month + 2) / 5 + day;
    // `days` is 719,469 on 1 January 1970.
    Some((((days * 24 + hour) * 60 + minute) * 60 + second).saturating_sub(719_469 * 86_400))
}

#[cfg(test)]
mod tests {
    use super::*;
    use core::time::Duration;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn a_date_is_read_as_it_was_written(secs in 0..8_000_000_000u64) {
            let text = crate::text::rfc3339(Duration::from_secs(secs))[..19].replace(['-', ':', 'T'], "") + "Z";
            prop_assert_eq!(time((0x18, text.as_bytes())), Some(secs));
            if *text < *"2050" {
                prop_assert_eq!(time((UTC_TIME, &text.as_bytes()[2..])), Some(secs));
            }
        }

        #[test]
        fn elements_stay_within_any_input(bytes in prop::collection::vec(prop_oneof![0..4u8, 0x80..0x85u8], 0..40)) {
            prop_assert!(elements(&bytes).map(|(_, value)| value.len() + 2).sum::<usize>() <= bytes.len());
            prop_assert!(Certificate::parse(&bytes).is_none());
        }
    }
}
