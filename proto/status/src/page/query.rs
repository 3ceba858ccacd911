//! The subject of a page, and the part of it that a URL selects.

use crate::http::encode;

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Subject {
    Overview,
    Broker(String),
    Topic(String),
    Group(String),
    Znode(String),
    Session(String),
    /// the znodes with the most bytes and the most children
    Largest,
}

impl Subject {
    /// The relative link to the page of this subject.
    pub fn href(&self) -> String {
        let (name, value) = match self {
            Self::Overview => return "?".to_owned(),
            Self::Largest => return "?largest".to_owned(),
            Self::Broker(id) => ("broker", id),
            Self::Topic(name) => ("topic", name),
            Self::Group(name) => ("group", name),
            Self::Znode(path) => ("znode", path),
            Self::Session(id) => ("session", id),
        };
        format!("?{name}={}", encode(value))
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Query {
    pub subject: Subject,
    /// the table that `page` applies to; the overview shows only this one
    pub table: Option<String>,
    /// from 1
    pub page: usize,
    pub is_json: bool,
    /// the page does not reload itself
    pub is_paused: bool,
}

impl Query {
    pub(super) fn parse(pairs: &[(String, String)], is_json: bool) -> Self {
        let mut query = Self {
            subject: Subject::Overview,
            table: None,
            page: 1,
            is_json,
            is_paused: false,
        };
        for (name, value) in pairs {
            let value = value.clone();
            match name.as_str() {
                "broker" => query.subject = Subject::Broker(value),
                "topic" => query.subject = Subject::Topic(value),
                "group" => query.subject = Subject::Group(value),
                "znode" => query.subject = Subject::Znode(value),
                "session" => query.subject = Subject::Session(value),
                "largest" => query.subject = Subject::Largest,
                "table" => query.table = Some(value),
                "page" => query.page = value.parse().unwrap_or(1).max(1),
                "paused" => query.is_paused = true,
                _ => {}
            }
        }
        query
    }

    /// The link to one page of a table of this subject.
    pub(super) fn href_of(&self, table: &str, page: usize) -> String {
        let table = format!("table={}&page={page}", encode(table));
        append_parameter(self.subject.href(), &table)
    }

    /// The link to this page. It reloads itself unless `is_paused`.
    pub(super) fn href(&self, is_paused: bool) -> String {
        let href = match &self.table {
            Some(table) => self.href_of(table, self.page),
            None => self.subject.href(),
        };
        match is_paused {
            true => append_parameter(href, "paused"),
            false => href,
        }
    }
}

fn append_parameter(href: String, parameter: &str) -> String {
    let separator = if href.ends_with('?') { "" } else { "&" };
    href + separator + parameter
}
