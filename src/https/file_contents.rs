//! Finds the certificates and keys in a file, and says how to convert a format that picored cannot use.
//!
//! The file may have DER items, which are binary, and then PEM blocks, which are Base64 between a BEGIN and an END line. A
//! *flaw* is the text that tells the operator why an item was skipped.

use rustls::pki_types::pem::{PemObject, SectionKind};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

use super::certificate::{Certificate, element};

const DAMAGED: &str = "has a PEM block that is damaged or cut short; copy the file again";
const PASSPHRASE: &str =
    "its key has a passphrase; replace the key with the output of `openssl pkey -in FILE`";
const PKCS12: &str = "is in PKCS#12 format; convert it to PEM with `openssl pkcs12 -nodes -in FILE`";
const PKCS7: &str = "is in PKCS#7 format; convert it to PEM with `openssl pkcs7 -print_certs -in FILE`";
const PKCS7_DER: &str =
    "is in PKCS#7 format; convert it to PEM with `openssl pkcs7 -print_certs -inform DER -in FILE`";
const WITH_TRUST: &str = "has a TRUSTED CERTIFICATE; convert it to plain PEM with `openssl x509 -in FILE`";
const REQUEST: &str = "has a signing request; use the certificate that the CA made from it";

/// The contents of a file. A part that cannot be used is skipped, and its flaw is reported only if something needed is
/// missing.
#[derive(Default)]
pub struct CertificatesAndKeys {
    pub certificates: Vec<CertificateDer<'static>>,
    /// Why the last unusable certificate was skipped, if any was.
    pub certificate_flaw: Option<&'static str>,
    pub keys: Vec<PrivateKeyDer<'static>>,
    /// Why the last unusable key was skipped, if any was.
    pub key_flaw: Option<&'static str>,
}

impl CertificatesAndKeys {
    pub fn parse(mut bytes: Vec<u8>) -> Self {
        let mut contents = Self::default();
        let text_size = contents.add_der(&bytes).len();
        bytes.drain(..bytes.len() - text_size);
        // PEM is ASCII, so drop all other bytes and all NULs. That removes byte order marks, even in the middle of
        // files that were joined with `cat`. It also turns UTF-16 into ASCII.
        if !bytes.is_ascii() || bytes.contains(&0) {
            bytes.retain(|byte| (1..0x80).contains(byte));
        }
        contents.add_pem(core::str::from_utf8(&bytes).unwrap_or_default());
        contents
    }

    /// Adds the DER items at the start of the file, and returns the bytes after them.
    fn add_der<'a>(&mut self, mut rest: &'a [u8]) -> &'a [u8] {
        // Each item is a DER sequence (tag 0x30). The first element in it tells what kind of item it is.
        while let [0x30, length, after @ ..] = rest {
            // `value` begins at the sequence's content. A `length` above 0x80 says how many bytes of length come first.
            // `element` is not used to skip them, because it refuses the open length that PKCS#12 and PKCS#7 may have.
            let value = after.get(usize::from(length.saturating_sub(0x80))..).unwrap_or_default();
            // `der` is this one item, or all remaining bytes if `element` cannot tell its length.
            let (der, after) = rest.split_at(rest.len() - element(rest).map_or(0, |(.., after)| after.len()));
            match value {
                // The patterns are a tag, a length and a value. The tag 2 is an integer, 6 an object identifier, and
                // 0x30 a sequence. PKCS#12 begins with the version 3 (RFC 7292, 4).
                [2, 1, 3, ..] => self.certificate_flaw = Some(PKCS12),
                // PKCS#7 begins with the identifier of a content type (RFC 2315, 7).
                [6, 9, ..] => self.certificate_flaw = Some(PKCS7_DER),
                // An encrypted key begins with a sequence that names its cipher (RFC 5208, 6).
                [0x30, _, 6, ..] => self.key_flaw = Some(PASSPHRASE),
                _ if Certificate::parse(der).is_some() => self.certificates.push(der.to_vec().into()),
                // A private key begins with its version number.
                [2, 1, ..] => self.keys.extend(PrivateKeyDer::try_from(der.to_vec())),
                _ => break,
            }
            rest = after;
        }
        rest
    }

    /// Adds the PEM blocks. It finds them by their dashes and not by lines, because people indent them, and join files
    /// that lack the last newline.
    fn add_pem(&mut self, text: &str) {
        let mut pieces = text.split('-').filter(|piece| !piece.is_empty()).peekable();
        let mut before = "";
        while let Some(piece) = pieces.next() {
            if let Some(label) = piece.strip_prefix("BEGIN ") {
                // The text before the dashes, on the same line. It may be the end of the previous block. Any other
                // text, such as `#`, means that this block is commented out.
                let margin = before.rsplit(['\n', '\r']).next().unwrap_or_default().trim();
                if margin.is_empty() || margin.starts_with("END ") {
                    self.add_block(label, pieces.peek().unwrap_or(&""));
                }
            }
            before = piece;
        }
    }

    /// Adds one PEM block. `label` is the text after BEGIN, and `body` is what follows up to the next dash.
    fn add_block(&mut self, label: &str, body: &str) {
        let block = ["-----BEGIN ", label, "-----\n", body, "\n-----END ", label, "-----"].concat();
        let decoded = <(SectionKind, Vec<u8>)>::from_pem_slice(block.as_bytes()).ok();
        match (label, decoded.filter(|(_, der)| element(der).is_some())) {
            ("CERTIFICATE", Some((_, der))) => self.certificates.push(der.into()),
            ("CERTIFICATE", None) => self.certificate_flaw = Some(DAMAGED),
            ("PKCS7", _) => self.certificate_flaw = Some(PKCS7),
            ("TRUSTED CERTIFICATE", _) => self.certificate_flaw = Some(WITH_TRUST),
            ("CERTIFICATE REQUEST", _) => self.certificate_flaw = Some(REQUEST),
            (_, Some((kind, der))) => self.keys.extend(PrivateKeyDer::from_pem(kind, der)),
            // An encrypted key in the older form has an ordinary label, and begins with the header `Proc-Type:
            // 4,ENCRYPTED`. `body` ends at the first dash, so it is then just `Proc`.
            _ if label == "ENCRYPTED PRIVATE KEY" || body.trim() == "Proc" => {
                self.key_flaw = Some(PASSPHRASE)
            }
            ("PRIVATE KEY" | "RSA PRIVATE KEY" | "EC PRIVATE KEY", None) => self.key_flaw = Some(DAMAGED),
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    const PIECES: [&[u8]; 10] =
        [b"0", b"\x80", b"\x82", b"\xff", b"\0", b"\x02\x01", b"-----", b"BEGIN CERTIFICATE", b"\n", b"MIIB"];

    proptest! {
        #[test]
        fn scraps_are_no_certificate(pieces in prop::collection::vec(prop::sample::select(&PIECES), 0..12)) {
            let contents = CertificatesAndKeys::parse(pieces.concat());
            prop_assert!(contents.certificates.iter().all(|der| Certificate::parse(der).is_none()));
        }
    }
}
