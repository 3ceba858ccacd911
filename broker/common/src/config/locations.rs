//! Where the data lies and where ZooKeeper is: `log.dirs` and `zookeeper.connect`, taken apart. Looks at neither.

use proto::host_port::HostPort;
use proto::java::text::trim;
use proto::kafka::broker_file::BrokerFile;

use super::settings::{ConfigError, Settings};

pub(super) fn view(settings: &Settings) -> BrokerFile<'_> {
    BrokerFile::new(|key| if settings.is_set(key) { Some(settings.text(key)?.0) } else { None })
}

pub(super) fn log_dirs(settings: &Settings) -> Result<Vec<String>, ConfigError> {
    let file = view(settings);
    let key = file.log_dirs_key().unwrap_or("log.dir");
    let dirs = Vec::from_iter(file.log_dirs().into_iter().map(str::to_owned));
    if dirs.is_empty() {
        return Err(settings.invalid_value_error(key, "at least one log directory must be given"));
    }

    for (at, dir) in dirs.iter().enumerate() {
        if dirs[..at].contains(dir) {
            return Err(settings.invalid_value_error(key, format!("{dir} is given twice")));
        }
    }
    Ok(dirs)
}

/// `host:port,host:port/chroot` without blanks around the commas.
pub(super) fn zookeeper_connect(settings: &Settings) -> Result<String, ConfigError> {
    const KEY: &str = "zookeeper.connect";

    let Some((text, _)) = settings.text(KEY) else {
        let problem = "add a line such as zookeeper.connect=localhost:2181";
        return Err(settings.missing_key_error(KEY, problem));
    };

    let text = trim(text);
    let (servers, chroot) = match text.find('/') {
        Some(at) => text.split_at(at),
        None => (text, ""),
    };
    let servers = servers.split(',').map(trim);
    let servers: Vec<&str> = servers.filter(|server| !server.is_empty()).collect();
    if servers.is_empty() {
        return Err(settings.invalid_value_error(KEY, "no server is named: write host:port"));
    }

    for server in &servers {
        let wrong = |c: char| !(c.is_alphanumeric() || ".-_:[]%".contains(c));
        if server.contains(wrong) {
            let problem = format!("{server} is not host:port (commas separate the servers)");
            return Err(settings.invalid_value_error(KEY, problem));
        }

        // The last group of an IPv6 address such as `fe80::a` is not a port.
        let address = HostPort::parse(server);
        let has_port = address.port.is_some() && !address.host.ends_with(':');
        if has_port && address.port_number().is_none() {
            return Err(settings.invalid_value_error(KEY, format!("{server} is not host:port")));
        }
    }

    let chroot = chroot.trim_end_matches('/');
    if chroot.contains("//") {
        return Err(
            settings.invalid_value_error(KEY, format!("{chroot} is not a valid chroot path"))
        );
    }
    Ok(servers.join(",") + chroot)
}

#[cfg(test)]
mod tests {
    use proto::java::properties::Properties;

    use super::*;

    #[test]
    fn zookeeper_connect_may_have_blanks_and_a_chroot() {
        let with = |value: &str| {
            let file =
                Properties::parse("f", format!("zookeeper.connect={value}").as_bytes()).unwrap();
            zookeeper_connect(&Settings::new(file, &[]).unwrap()).map_err(|e| e.to_string())
        };
        assert_eq!(with("a:2181, b:2181 ,c:2181/k/x/"), Ok("a:2181,b:2181,c:2181/k/x".into()));
        assert_eq!(with("a"), Ok("a".into()));
        assert_eq!(with(":2181"), Ok(":2181".into()));
        assert_eq!(with("[::1]:2181"), Ok("[::1]:2181".into()));
        assert_eq!(with("[::1],fe80::a"), Ok("[::1],fe80::a".into()));
        assert!(with("").is_err());
        assert!(with("a:x").is_err());
        for bad in ["a:1;b:2", "a:1 b:2", "http://a:1"] {
            let why = with(bad).unwrap_err();
            assert!(why.contains("is not host:port"), "{why}");
        }
    }
}
