//! The part of a page that a URL selects.

use proto_status::http::encode;

use super::Subject;
use super::records::Selection;

/// Characters of a search.
const MAX_SEARCH_CHARS: usize = 200;

/// The order of a table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Sort {
    /// the column, as JSON names it
    pub(super) field: String,
    pub(super) is_descending: bool,
}

/// The client of a request.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Viewer {
    /// a client on this machine that calls it localhost, without a proxy
    pub is_local: bool,
    /// the name or address in the header `Host`, without the port
    pub host: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Query {
    pub subject: Subject,
    /// the table that `page` and `sort` apply to; the overview shows only this one
    pub table: Option<String>,
    /// from 1
    pub page: usize,
    pub(super) sort: Option<Sort>,
    /// the text that each row must contain, in any case
    pub search: Option<String>,
    /// internal topics have rows of their own
    pub(super) is_unfolded: bool,
    pub records: Selection,
    pub is_json: bool,
    /// the JSON includes the curves
    pub(super) wants_curves: bool,
    /// the page does not reload itself
    pub is_paused: bool,
    pub viewer: Viewer,
}

impl Query {
    pub(super) fn parse(pairs: &[(String, String)], is_json: bool) -> Self {
        let mut query = Self { page: 1, is_json, ..Self::default() };
        for (name, value) in pairs {
            let value = value.clone();
            match name.as_str() {
                "broker" => query.subject = Subject::Broker(value),
                "topic" => query.subject = Subject::Topic(value),
                "records" => query.subject = Subject::Records(value),
                "settings" => query.subject = Subject::Settings(value),
                "group" => query.subject = Subject::Group(value),
                "znode" => query.subject = Subject::Znode(value),
                "session" => query.subject = Subject::Session(value),
                "largest" => query.subject = Subject::Largest,
                "clients" => query.subject = Subject::Clients,
                "acls" => query.subject = Subject::Acls,
                "users" => query.subject = Subject::Users,
                "table" => query.table = Some(value),
                "page" => query.page = value.parse().unwrap_or(1).max(1),
                "sort" => {
                    query.sort = Some(Sort {
                        field: value.trim_start_matches('-').to_owned(),
                        is_descending: value.starts_with('-'),
                    });
                }
                "search" => {
                    let text: String = value.trim().chars().take(MAX_SEARCH_CHARS).collect();
                    query.search = Some(text).filter(|text| !text.is_empty());
                }
                "internal" => query.is_unfolded = true,
                "curves" => query.wants_curves = true,
                "paused" => query.is_paused = true,
                name => query.records.set(name, &value),
            }
        }
        query
    }

    /// Whether the page has curves.
    pub fn shows_curves(&self) -> bool {
        let is_one_table = self.subject == Subject::Overview && self.table.is_some();
        !is_one_table && self.search.is_none() && (!self.is_json || self.wants_curves)
    }

    /// Whether one row stands for all internal topics. Programs and searches get each of them.
    pub(super) fn folds_internal_topics(&self) -> bool {
        !self.is_unfolded && !self.is_json && self.search.is_none()
    }

    /// Returns this query for one page of a table. The order stays with its table.
    pub(super) fn for_table(&self, table: &str, page: usize) -> Self {
        let is_same = self.table.as_deref() == Some(table);
        Self {
            table: Some(table.to_owned()),
            page,
            sort: if is_same { self.sort.clone() } else { None },
            ..self.clone()
        }
    }

    /// The link to the page of this query.
    pub(super) fn href(&self) -> String {
        let mut parameters = Vec::new();
        if let Some(table) = &self.table {
            parameters.push(format!("table={}&page={}", encode(table), self.page));
        }
        if let Some(sort) = &self.sort {
            let sign = if sort.is_descending { "-" } else { "" };
            parameters.push(format!("sort={sign}{}", encode(&sort.field)));
        }

        let search = self.search.iter().map(|text| ("search", text.clone()));
        for (name, value) in self.records.parameters().into_iter().chain(search) {
            parameters.push(format!("{name}={}", encode(&value)));
        }

        parameters.extend(self.is_unfolded.then(|| "internal".to_owned()));
        parameters.extend(self.is_paused.then(|| "paused".to_owned()));
        let mut href = self.subject.href();
        for parameter in parameters {
            let separator = if href.ends_with('?') { "" } else { "&" };
            href = href + separator + &parameter;
        }
        href
    }
}
