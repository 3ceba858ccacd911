//! The way to an identity provider: Java's properties for web proxies, and the targets of redirects. Pure. Mirrors
//! `DefaultProxySelector` and `HttpURLConnection`.

use hyper::Uri;
use proto_runtime::process::java_options::property;

/// Hosts that are reached without a proxy, unless `http.nonProxyHosts` is set to nothing.
const LOCAL_HOSTS: &str = "localhost|127.*|[::1]|0.0.0.0|[::0]";

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Proxy {
    pub(super) host: String,
    pub(super) port: u16,
}

fn is_https(url: &Uri) -> bool {
    url.scheme_str().is_some_and(|scheme| scheme.eq_ignore_ascii_case("https"))
}

fn usual_port(url: &Uri) -> u16 {
    if is_https(url) { 443 } else { 80 }
}

pub(super) fn port_of(url: &Uri) -> u16 {
    url.port_u16().unwrap_or(usual_port(url))
}

/// Returns the proxy that the options of a Java machine name for a URL.
pub(super) fn find_proxy(options: &str, url: &Uri) -> Option<Proxy> {
    let prefixes = [if is_https(url) { "https.proxy" } else { "http.proxy" }, "proxy"];
    let host_of = |prefix| property(options, &format!("{prefix}Host"));
    let port_of = |prefix| property(options, &format!("{prefix}Port"))?.parse().ok();
    let (prefix, host) = prefixes.into_iter().find_map(|prefix| {
        host_of(prefix).filter(|host| !host.is_empty()).map(|host| (prefix, host))
    })?;
    let mut ports = [prefix].into_iter().chain(prefixes).filter_map(port_of);
    let port = ports.find(|port| *port != 0).unwrap_or(usual_port(url));

    // This property counts for https too.
    let direct = match property(options, "http.nonProxyHosts") {
        Some(list) if list.is_empty() => list,
        list => format!("{}|{LOCAL_HOSTS}", list.unwrap_or_default()).to_ascii_lowercase(),
    };
    let target = url.host()?.to_ascii_lowercase();
    let is_direct = direct.split('|').any(|pattern| matches_host(pattern, &target));
    (!is_direct).then_some(Proxy { host, port })
}

/// A pattern can have `*` at its beginning and at its end.
fn matches_host(pattern: &str, host: &str) -> bool {
    match (pattern.strip_prefix('*'), pattern.strip_suffix('*')) {
        (Some(rest), Some(_)) => host.contains(rest.strip_suffix('*').unwrap_or(rest)),
        (Some(end), None) => host.ends_with(end),
        (None, Some(beginning)) => host.starts_with(beginning),
        (None, None) => host == pattern,
    }
}

/// Returns the URL that a `Location` names. `None`: it is malformed, has a user, or has another scheme.
pub(super) fn resolve_location(from: &Uri, location: &str) -> Option<Uri> {
    let location = location.split('#').next()?;
    let (scheme, authority, path) = (from.scheme_str()?, from.authority()?, from.path());
    let has_scheme = location.split(['/', '?']).next()?.contains(':');
    let target = match location.as_bytes() {
        _ if has_scheme => location.to_owned(),
        [b'/', b'/', ..] => format!("{scheme}:{location}"),
        [b'/', ..] => format!("{scheme}://{authority}{location}"),
        [] | [b'?', ..] => format!("{scheme}://{authority}{path}{location}"),
        _ => format!("{scheme}://{authority}{}/{location}", path.rsplit_once('/')?.0),
    };

    let target: Uri = target.parse().ok()?;
    let has_user = target.authority()?.as_str().contains('@');
    (target.scheme() == from.scheme() && !has_user).then_some(target)
}

/// Whether two URLs of one scheme have the same host and port.
pub(super) fn is_same_server(first: &Uri, second: &Uri) -> bool {
    let hosts = first.host().zip(second.host());
    hosts.is_some_and(|(first, second)| first.eq_ignore_ascii_case(second))
        && port_of(first) == port_of(second)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn proxy_is_chosen_by_the_properties_of_java() {
        let tls = "-Dhttps.proxyHost=p -Dhttps.proxyPort=8";
        let except = |list: &str| format!("{tls} -Dhttp.nonProxyHosts={list}");
        for (options, url, expected) in [
            (tls, "https://id.lab/", "p:8"),
            (tls, "http://id.lab/", ""),
            (tls, "https://localhost/", ""),
            (tls, "https://[::1]:1/", ""),
            ("-Dhttp.proxyHost=p", "http://id.lab/", "p:80"),
            ("-Dhttp.proxyHost=p", "https://id.lab/", ""),
            ("-DproxyHost=p", "https://id.lab/", "p:443"),
            ("-Dhttps.proxyHost=p -DproxyPort=9", "https://id.lab/", "p:9"),
            ("-Dhttps.proxyHost=", "https://id.lab/", ""),
            (&except("\"a|*.LAB\""), "https://ID.lab/", ""),
            (&except("id.*"), "https://id.lab/", ""),
            (&except("*d.l*"), "https://id.lab/", ""),
            (&except("*"), "https://id.lab/", ""),
            (&except("lab|"), "https://id.lab/", "p:8"),
            (&except("lab"), "https://127.0.0.1/", ""),
            (&except(""), "https://127.0.0.1/", "p:8"),
        ] {
            let proxy = find_proxy(options, &url.parse().unwrap());
            let proxy = proxy.map(|Proxy { host, port }| format!("{host}:{port}"));
            assert_eq!(proxy.unwrap_or_default(), expected, "{options} {url}");
        }
    }

    #[test]
    fn redirect_stays_within_its_scheme() {
        let from = "https://a:1/b/c?d".parse().unwrap();
        for (location, expected) in [
            ("https://e/f?g#h", "https://e/f?g"),
            ("//e/f", "https://e/f"),
            ("/f?u=http://e", "https://a:1/f?u=http://e"),
            ("f", "https://a:1/b/f"),
            ("?g", "https://a:1/b/c?g"),
            ("http://a:1/b", ""),
            ("file:///etc/passwd", ""),
            ("https://user@e/", ""),
            ("e:443", ""),
        ] {
            let target = resolve_location(&from, location).map(|url| url.to_string());
            assert_eq!(target.unwrap_or_default(), expected, "{location}");
        }
    }
}
