//! Finds out whether a line in `/etc/hosts` outlasts a boot. With `manage_etc_hosts`, cloud-init writes that file again each time.

use std::path::Path;

use super::read_text;
use crate::Failure;
use crate::facts::ManagedHosts;

/// The template of Debian, Ubuntu and Raspberry Pi OS.
const TEMPLATE: &str = "/etc/cloud/templates/hosts.debian.tmpl";
const DISABLING_FILE: &str = "/etc/cloud/cloud-init.disabled";

/// Returns `None` if cloud-init leaves the file alone.
pub(super) fn read_managed_hosts(names: &[&str]) -> Result<Option<ManagedHosts>, Failure> {
    // The template has a comment about the setting, which gets into each file that is written from it.
    let hosts = read_text("/etc/hosts")?.unwrap_or_default();
    if !hosts.contains("manage_etc_hosts") || Path::new(DISABLING_FILE).exists() {
        return Ok(None);
    }
    let Some(template) = read_text(TEMPLATE)? else {
        return Ok(None);
    };

    let lost_names = find_lost_names(&hosts, &template, names);
    Ok(Some(ManagedHosts { template: TEMPLATE.to_owned(), lost_names }))
}

fn find_lost_names(hosts: &str, template: &str, names: &[&str]) -> Vec<String> {
    let lost = names.iter().filter(|name| has_line(hosts, name) && !has_line(template, name));
    lost.map(ToString::to_string).collect()
}

/// Whether the text gives this name an address. cloud-init itself writes a loopback address for the machine's own name.
fn has_line(text: &str, name: &str) -> bool {
    text.lines().any(|line| {
        let mut words = line.split('#').next().unwrap_or_default().split_whitespace();
        let is_remote = words.next().is_some_and(|address| !address.starts_with("127."));
        is_remote && words.any(|word| word.eq_ignore_ascii_case(name))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_that_the_template_does_not_have_are_lost() {
        let template = "127.0.1.1 {{fqdn}} {{hostname}}\n10.0.0.2 pi2\n# 10.0.0.3 pi3";
        let hosts = "127.0.1.1 pi1 pi1\n10.0.0.2 pi2\n10.0.0.3\tpi3.lab pi3 # not pi4";
        assert_eq!(find_lost_names(hosts, template, &["pi1", "pi2", "pi3", "pi4"]), ["pi3"]);
    }
}
