//! `cluster-stop.sh` and `cluster-start.sh` of the tutorials, on a cluster of `deploy.sh`.

use std::fs;

use harness::proc::{repo_root, run, wait_until};

use super::assert_installed_programs_run;
use super::pis::Pis;

#[test]
#[ignore = "further ways through deploy.sh"]
fn scripts_of_the_tutorials_stop_and_start_the_units() {
    let Some(pis) = Pis::boot() else { return };
    pis.pack();
    pis.deploy("--packages 1 --open", 0);
    for (script, count) in [("cluster-stop.sh", "0\n"), ("cluster-start.sh", "2\n")] {
        let path = repo_root().join("integration-tests/scenarios/opt-with-ssh").join(script);
        for line in
            fs::read_to_string(path).unwrap().lines().filter_map(|line| line.strip_prefix("ssh "))
        {
            run(pis.ssh(&line.replace('\'', "")), b"").success();
        }
        let servers = "pgrep -cx -u kafka,zookeeper 'broker|zk-server' || true";
        wait_until(script, || pis.on_each(servers) == [count; 3]);
    }
    wait_until("a quorum", || pis.try_on(2, "zkServer.sh status").status.success());
    assert!(!pis.deploy("--packages 1", 0).contains(": restarting "));
    assert_installed_programs_run(&pis);
}
