//! The HTTP request for a message, as a configuration of curl. Other users could read a command line.

use serde_json::json;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Style {
    /// The body is the text.
    Ntfy,
    /// The body is JSON with the field `text`.
    Slack,
}

/// A name must become neither a link nor a mention. Some servers take a bare @ for one.
pub(super) fn escape_markup(text: &str) -> String {
    let text = text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;");
    text.replace('@', "@\u{200b}")
}

pub(crate) struct Webhook {
    pub(super) url: String,
    pub(super) style: Style,
}

impl Webhook {
    /// The path of an address of ntfy is only a topic, and that of a webhook is longer. `ntfy+` or `slack+` overrides this rule.
    pub(crate) fn parse(address: &str) -> Option<Self> {
        let (chosen, url) = match address.split_once('+') {
            Some(("ntfy", url)) => (Some(Style::Ntfy), url),
            Some(("slack", url)) => (Some(Style::Slack), url),
            _ => (None, address),
        };

        // The app of ntfy shows its topics without a scheme.
        let url =
            if url.starts_with("ntfy.sh/") { format!("https://{url}") } else { url.to_owned() };
        let rest = url.strip_prefix("https://").or(url.strip_prefix("http://"))?;
        let (host, path) = rest.split(['?', '#']).next()?.trim_end_matches('/').split_once('/')?;
        if host.is_empty() || !url.chars().all(|c| c.is_ascii_graphic()) {
            return None;
        }

        let usual = if path.contains('/') { Style::Slack } else { Style::Ntfy };

        // Discord takes this style below the address that it shows.
        let is_discord = path.starts_with("api/webhooks/")
            && path.split('/').count() == 4
            && host.contains("discord");
        let url = if is_discord { url.replacen(path, &format!("{path}/slack"), 1) } else { url };
        Some(Self { url, style: chosen.unwrap_or(usual) })
    }

    pub(super) fn format_body(&self, text: &str) -> String {
        if self.style == Style::Ntfy {
            return text.to_owned();
        }

        let text = escape_markup(text);
        json!({ "text": text, "mrkdwn": false, "parse": "none", "unfurl_links": false, "unfurl_media": false }).to_string()
    }

    pub(crate) fn format_request(&self, text: &str) -> String {
        let header = match self.style {
            Style::Ntfy => "Content-Type: text/plain; charset=utf-8",
            Style::Slack => "Content-Type: application/json",
        };
        let body = self.format_body(text);

        let options = [
            ("url", self.url.as_str()),
            ("header", header),
            ("header", "Expect:"),
            ("data-raw", body.as_str()),
        ];
        let lines = options.map(|(name, value)| {
            let value = value.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n");
            format!("{name} = \"{value}\"\n")
        });
        lines.concat()
    }
}
