//! The errors of TLS, in words.

use std::io;

use picored::check::attempt::{HttpTarget, Outcome};
use picored::driver::net::error_text;
use rustls::{AlertDescription, Error};

use crate::trust;

/// Says what an error means and what to do about it.
pub fn explain(error: &io::Error, target: &HttpTarget) -> Outcome {
    use AlertDescription::*;
    let Some(error) = error.get_ref().and_then(|inner| inner.downcast_ref::<Error>()) else {
        return Outcome::Fail(error_text(error).into());
    };
    if let Some(refusal) = trust::refusal(error) {
        return refusal;
    }
    let text = match error {
        Error::InvalidMessage(_) => "this port does not speak TLS; is it the port for plain HTTP?".into(),
        Error::AlertReceived(UnrecognisedName | InternalError) => {
            format!("the server refuses the TLS handshake; has it a certificate for {}?", target.host)
        }
        Error::AlertReceived(CertificateRequired | BadCertificate | UnknownCA | CertificateExpired) => {
            format!("the server refuses this client ({error})")
        }
        Error::AlertReceived(ProtocolVersion | HandshakeFailure | InsufficientSecurity)
        | Error::PeerIncompatible(_) => {
            format!("no TLS connection ({error}); for an old TLS version or cipher, use checks/https")
        }
        _ => format!("no TLS connection ({error})"),
    };
    Outcome::Fail(text.into())
}
