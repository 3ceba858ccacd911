//! The disks are nearly full: writes that need more room are refused, and all others go on.

use super::*;

const DATA: usize = 100_000;

#[test]
fn growth_is_refused_and_other_requests_succeed() {
    let mut w = World::new();
    let mut c = w.client();
    for n in 0..30 {
        w.create(&mut c, &format!("/n{n}"), 0).unwrap();
    }
    w.set(&mut c, "/n0", &[0; DATA], -1).unwrap();
    w.server.refuse_growth(true);
    let mut grown = Vec::new();
    let refused = loop {
        let path = format!("/n{}", grown.len() + 1);
        match w.set(&mut c, &path, &[1; DATA], -1) {
            Ok(_) => grown.push(path),
            Err(error) => break error,
        }
    };
    assert_eq!((refused, grown.len()), (ErrorCode::SystemError, 10));
    // Small changes go on for a while, and what others free can be used.
    w.create(&mut c, "/small", 0).unwrap();
    w.set(&mut c, "/n0", &[2; DATA], -1).unwrap();
    w.delete(&mut c, "/n0", -1).unwrap();
    w.set(&mut c, "/n20", &[3; DATA], -1).unwrap();
    let more = w.set(&mut c, "/n21", &[3; DATA], -1);
    assert_eq!(more, Err(ErrorCode::SystemError));
    // Members of clusters register as ever, and their sessions make no room for others.
    for _ in 0..50 {
        let mut member = w.client();
        w.create(&mut member, "/member", 1).unwrap();
        w.delete(&mut member, "/member", -1).unwrap();
    }
    w.server.refuse_growth(true);
    let more = w.set(&mut c, "/n21", &[3; DATA], -1);
    assert_eq!(more, Err(ErrorCode::SystemError));
    w.server.refuse_growth(false);
    w.set(&mut c, "/n21", &[3; DATA], -1).unwrap();
    w.check_log();
}
