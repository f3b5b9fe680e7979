//! Grades a site's home page, so that two visits can be compared. A site need not have one, so no grade is wrong by itself.

use super::cache;
use super::site::{Caches, Site};
use crate::tools::page::Page;

/// The worst comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Grade {
    /// A 5xx, or no complete answer.
    Error,
    /// A 4xx.
    Refusal,
    /// As after a fatal error that the application hides.
    Blank,
    /// Also a redirect to another site.
    Page,
}

pub struct HomePage {
    pub grade: Grade,
    /// Such as `http 500`.
    pub text: String,
    pub is_cached: bool,
    caches: Caches,
}

impl HomePage {
    /// Asks past the caches, unless the site refuses a query that it does not know.
    pub fn visit(site: &Site<'_>) -> Self {
        let fresh = Self::of(site.get("/", Caches::Bypass), Caches::Bypass);
        if fresh.grade == Grade::Refusal {
            Self::of(site.get("/", Caches::Allow), Caches::Allow)
        } else {
            fresh
        }
    }

    /// Asks in the same way again. Returns the page if it is worse now.
    pub fn worsened(&self, site: &Site<'_>) -> Option<Self> {
        if self.grade == Grade::Error {
            return None;
        }

        let answer = site.get("/", self.caches);
        // A limit for each client hits our requests, while visitors get their pages.
        if answer.as_ref().is_ok_and(|page| page.status == 429) {
            return None;
        }
        Some(Self::of(answer, self.caches)).filter(|now| now.grade < self.grade)
    }

    fn of(answer: Result<Page, String>, caches: Caches) -> Self {
        let page = match answer {
            Ok(page) => page,
            Err(text) => return Self { grade: Grade::Error, text, is_cached: false, caches },
        };

        let grade = match page.status {
            500.. => Grade::Error,
            400.. => Grade::Refusal,
            200 if page.body.trim_ascii().is_empty() => Grade::Blank,
            _ => Grade::Page,
        };
        let text =
            if grade == Grade::Blank { "an empty page".into() } else { format!("http {}", page.status) };
        Self { grade, text, is_cached: cache::hit(&page).is_some(), caches }
    }
}
