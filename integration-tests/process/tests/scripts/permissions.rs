//! The rights that `deploy.sh` and the `apply.sh` of `secure.sh` leave to other users of a machine.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use std::process::Command;

use harness::proc::{repo_root, run};

/// Runs a script in an empty folder. `$0` is the folder of the scripts.
fn run_script(script: &str) -> String {
    let dir = tempfile::tempdir().unwrap();
    let mut bash = Command::new("bash");
    bash.args(["-euc", &format!("umask 022\n{script}")]).arg(repo_root().join("scripts"));
    bash.current_dir(dir.path());
    run(bash, b"").success()
}

#[test]
fn only_the_data_of_a_server_is_closed() {
    let modes = run_script(
        r#". "$0/deploy/machine/files.sh"
        mkdir -p ssd/{lost+found,orders-0} moved shared/{version-2,photos} foreign
        touch ssd/{meta.properties,.lock} foreign/own
        ln -s ../moved ssd/bills-0
        for each in kafka:ssd zookeeper:shared kafka:foreign zookeeper:foreign kafka:missing; do
          close_data_folder "${each%:*}" "$PWD/${each#*:}" "$(id -un)" >> notes
        done
        grep -q 'shared is not only' notes && [ "$(wc -l < notes)" = 1 ]
        stat -c '%n %a' ssd ssd/lost+found moved shared shared/* foreign foreign/own | xargs"#,
    );
    assert_eq!(
        modes,
        "ssd 750 ssd/lost+found 755 moved 750 shared 755 shared/photos 755 shared/version-2 750 foreign 755 foreign/own 644\n"
    );
}

#[test]
fn only_a_file_with_a_password_is_closed() {
    for (line, mode) in [
        ("ssl.key.password=horse", "640\n"),
        ("# ssl.keyStore.password = horse", "640\n"),
        ("ssl.key.password horse", "640\n"),
        ("sasl.jaas.config=Module required user_anna=horse;", "640\n"),
        ("DigestAuthenticationProvider.superDigest=super:hash", "640\n"),
        ("sasl.oauthbearer.jwks.endpoint.url=https://anna:horse@provider/keys", "640\n"),
        ("listeners=SSL://pi:9093,SASL_SSL://pi:9094", "644\n"),
        ("# Keep each password in another file.", "644\n"),
    ] {
        let script = format!(
            r#". "$0/deploy/machine/files.sh"
            echo '{line}' | replace_file "$PWD/file" '' "$(id -un)"
            stat -c %a file"#
        );
        assert_eq!(run_script(&script), mode, "{line}");
    }
}

#[test]
fn applied_keys_close_the_data_and_keep_the_chroot() {
    let printed = run_script(
        r#"mkdir -p zookeeper/conf kafka/config znodes/version-2 one two
        touch {one,two}/meta.properties
        printf '%s\n' "dataDir = $PWD/znodes" kafka.protectedRoots=/other > zookeeper/conf/zoo.cfg
        printf '%s\r\n' "log.dirs=$PWD/one, \\" "  $PWD/two" zookeeper.connect=pi:2181/own ssl.key.password=horse \
          > kafka/config/server.properties
        "$0/secure.sh" --prefix "$PWD" keys pi > /dev/null
        for _ in 1 2; do sh keys/pi/apply.sh > /dev/null; done
        stat -c %a znodes one two zookeeper/conf/zoo.cfg kafka/config/server.properties | xargs
        grep -hE '^(kafka.protectedRoots|zookeeper.connect)=' zookeeper/conf/zoo.cfg kafka/config/server.properties"#,
    );
    assert_eq!(
        printed,
        "750 750 750 644 640\nkafka.protectedRoots=/other,/own\nzookeeper.connect=pi:2281/own\n"
    );
}
