//! Explains the errors of TLS to the operator. rustls's own text is never shown, because it is only the name of an
//! enum's variant.
//!
//! Some texts advise `checks/https`. That is a check script that comes with picored, for the servers that the built-in
//! TLS cannot check.

use std::io;

use crate::check::attempt::{HttpTarget, Outcome};
use crate::driver::net::error_text;
use rustls::{AlertDescription, Error};

use crate::https::refused;

/// Says what an error means and what to do about it.
pub fn explain(error: &io::Error, target: &HttpTarget) -> Outcome {
    use AlertDescription::*;
    let Some(error) = error.get_ref().and_then(|inner| inner.downcast_ref::<Error>()) else {
        return Outcome::Fail(error_text(error).into());
    };
    // If our own verifier has refused the certificate, the error already carries the outcome.
    if let Some(refusal) = refused::refusal(error) {
        return refusal;
    }
    let text = match error {
        Error::InvalidMessage(_) => "this port does not speak TLS; is it the port for plain HTTP?".into(),
        Error::AlertReceived(UnrecognisedName | InternalError) => {
            format!("the server refuses the TLS handshake; has it a certificate for {}?", target.host)
        }
        Error::AlertReceived(CertificateRequired) => "the server refuses this client".into(),
        Error::AlertReceived(CertificateExpired) => {
            "the server refuses this client: \"client_cert\" has expired; renew it".into()
        }
        Error::AlertReceived(
            BadCertificate | UnknownCA | UnsupportedCertificate | CertificateUnknown | CertificateRevoked,
        ) => "the server refuses this client; it needs a valid client certificate from a CA that it trusts"
            .into(),
        Error::AlertReceived(ProtocolVersion | HandshakeFailure | InsufficientSecurity)
        | Error::PeerIncompatible(_) => {
            "the TLS handshake failed; for a server with a P-521 key, or an old TLS version or cipher, use \
             checks/https"
                .into()
        }
        Error::AlertReceived(alert) => {
            format!("the server ended the connection with TLS alert {}; see its log", u8::from(*alert))
        }
        // A refused chain was handled above, so this error is about the server's signature in the handshake.
        Error::InvalidCertificate(_) => {
            "certificate: its key is unsupported or not the server's; use P-256, P-384, or RSA from 2048 bits"
                .into()
        }
        _ => "the server's answer is not valid TLS; see its log, or use checks/https".into(),
    };
    Outcome::Fail(text.into())
}
