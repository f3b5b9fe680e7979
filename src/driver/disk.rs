//! What the disk says: asked by this process where it may wait, or by a child for the loop, which may not.
//!
//! A child does the same as the loop will do, and notes each answer. The loop, asking the same questions, is told these.

/// What was read, or why it could not be, for a person.
pub type Answer = Result<String, String>;

pub enum Disk {
    Here,
    /// The same, and each answer is noted.
    Noted(Vec<u8>),
    /// By a child that noted them; where we are among them.
    Told(Vec<u8>, usize),
}

/// In front of each answer: which it is, and its length.
const GOOD: u8 = b'+';
const BAD: u8 = b'-';

impl Disk {
    pub fn ask(&mut self, question: impl FnOnce() -> Answer) -> Answer {
        match self {
            Self::Here => question(),
            Self::Noted(notes) => {
                let answer = question();
                let (kind, text) = match &answer {
                    Ok(text) => (GOOD, text),
                    Err(why) => (BAD, why),
                };
                notes.push(kind);
                notes.extend(text.len().to_ne_bytes());
                notes.extend(text.as_bytes());
                answer
            }
            Self::Told(notes, at) => {
                next(notes, at).unwrap_or_else(|| Err("the process that reads the file failed".into()))
            }
        }
    }
}

fn next(notes: &[u8], at: &mut usize) -> Option<Answer> {
    let (kind, rest) = notes.get(*at..)?.split_first()?;
    let (length, rest) = rest.split_first_chunk()?;
    let length = usize::from_ne_bytes(*length);
    let text = String::from_utf8_lossy(rest.get(..length)?).into_owned();
    *at += 1 + size_of::<usize>() + length;
    Some(if *kind == GOOD { Ok(text) } else { Err(text) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_is_told_the_answers_hears_what_was_asked_for_him() {
        let answers = [Ok("a\nb".to_owned()), Err("no such file".to_owned()), Ok(String::new())];
        let mut noted = Disk::Noted(Vec::new());
        for answer in &answers {
            assert_eq!(noted.ask(|| answer.clone()), *answer);
        }
        let Disk::Noted(notes) = noted else { unreachable!() };
        for length in [notes.len(), notes.len() - 1] {
            let mut told = Disk::Told(notes[..length].to_vec(), 0);
            let heard = answers.each_ref().map(|_| told.ask(|| unreachable!("the loop asks no disk")));
            assert_eq!(heard == answers, length == notes.len());
            assert!(told.ask(|| unreachable!()).is_err(), "there are no more");
        }
    }
}
