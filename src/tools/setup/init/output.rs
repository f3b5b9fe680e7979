//! Writes the files of `init`. They contain secrets, so only their owner may read them.

use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use rustix::fs::{FileType, Mode, fchmod, fstat};

use super::chat::Chat;

/// Writes the file, and returns whether there was an earlier one. That is kept as `PATH.old`.
pub fn replace(path: &str, text: &str) -> io::Result<bool> {
    let (new, existed) = (format!("{path}.new"), has_content(path));
    let _ = fs::remove_file(&new);
    write_private(new.as_ref(), text)?;
    if existed {
        fs::rename(path, format!("{path}.old"))?;
    }
    fs::rename(new, path).map(|()| existed)
}

/// Whether something exists at `path` that replacing it would lose. An empty file does not count.
pub fn has_content(path: &str) -> bool {
    Path::new(path).metadata().is_ok_and(|file| file.len() > 0 || !file.is_file())
}

/// Creates a file that only its owner may read. Fails if it exists.
pub fn write_private(path: &Path, text: &str) -> io::Result<()> {
    OpenOptions::new().write(true).create_new(true).mode(0o600).open(path)?.write_all(text.as_bytes())
}

/// Writes the chat's URL to chat.env beside the `output` file, because it is a secret. Returns what to tell the
/// operator.
pub fn keep_chat_url(chat: &Chat, output: Option<&str>) -> io::Result<String> {
    let Some(output) = output else {
        return Ok("Beside the file, write chat.env with your chat's URL:\n  WEBHOOK_URL=URL\n".into());
    };

    // A file that has this URL already is left alone, because the operator may have added a token to it.
    let path = Path::new(output).with_file_name("chat.env");
    if !fs::read_to_string(&path).is_ok_and(|text| text.contains(&chat.secrets())) {
        replace(&path.to_string_lossy(), &chat.secrets())?;
    }
    Ok("The chat's URL is in chat.env, beside the file.\n".into())
}

/// Makes standard output private if it is a file, because the configuration contains a key.
pub fn protect_stdout() {
    let out = io::stdout();
    if fstat(&out).is_ok_and(|stat| FileType::from_raw_mode(stat.st_mode) == FileType::RegularFile) {
        let _ = fchmod(&out, Mode::from_raw_mode(0o600));
    }
}
