//! The seeded generator of chains, trust stores and CRLs. A case is an ordinary chain with a few random changes.

use crate::encode::*;
use crate::pool::{Hash, KEYS, Key};
use crate::rng::Rng;

const POLICIES: [&str; 4] = [
    "2.5.29.32.0",
    "1.3.6.1.4.1.99999.1",
    "2.25.329800735698586629295641978511506172918",
    "1.3.6.1.4.1.311.21.8.14290517.13264302.11795233.15463112.16212345.213.12345678.15012345",
];
const EMAIL: u8 = 0x81;
const DIRECTORY: u8 = 0xa4;
const ADDRESS: u8 = 0x87;

pub(crate) struct Case {
    /// the certificates from the leaf to the root
    path: Vec<Draft>,
    pub(crate) chain: Vec<Draft>,
    pub(crate) trusted: Vec<Draft>,
    pub(crate) crls: Vec<CrlDraft>,
    /// for the message of a failure
    pub(crate) changes: Vec<&'static str>,
    rng: Rng,
}

/// A name, a weight, and the change.
type Change = (&'static str, usize, fn(&mut Case));

const OF_CERTIFICATES: [Change; 15] = [
    ("key", 5, Case::change_key),
    ("hash", 5, Case::change_hash),
    ("weak", 2, Case::weaken),
    ("version 1", 4, Case::make_version_1),
    ("basicConstraints", 6, Case::change_basic_constraints),
    ("keyUsage", 4, Case::change_key_usage),
    ("extendedKeyUsage", 4, Case::add_extended_usage),
    ("nsCertType", 2, Case::add_netscape_type),
    ("policies", 9, Case::add_policies),
    ("other extension", 5, Case::add_other_extension),
    ("nameConstraints", 14, Case::add_name_constraints),
    ("validity", 4, Case::change_validity),
    ("issuer's name", 5, Case::respell_issuer),
    ("key identifiers", 3, Case::add_key_identifiers),
    ("self-issued", 2, Case::make_self_issued),
];

const OF_STORES: [Change; 9] = [
    ("order", 5, Case::shuffle),
    ("missing link", 2, Case::drop_link),
    ("extra link", 4, Case::add_link),
    ("trusted link", 4, Case::trust_link),
    ("trusted twin", 3, Case::trust_twin),
    ("other root", 3, Case::trust_other_root),
    ("cross-signed", 2, Case::cross_sign),
    ("forged", 1, Case::forge),
    ("self-signed", 1, Case::self_sign),
];

impl Case {
    pub(crate) fn generate(seed: u64) -> Self {
        let mut case = Self {
            path: Vec::new(),
            chain: Vec::new(),
            trusted: Vec::new(),
            crls: Vec::new(),
            changes: Vec::new(),
            rng: Rng::new(seed),
        };
        case.path = vec![Draft::root("Root CA", case.fast_key())];
        for n in 0..case.pick(&[0, 0, 0, 1, 1, 1, 1, 1, 1, 2, 2, 2, 2, 3, 3, 6]) {
            let key = case.fast_key();
            let authority = case.path[0].authority(&format!("Issuing CA {n}"), key);
            case.path.insert(0, authority);
        }
        let key = case.fast_key();
        case.path.insert(0, case.path[0].leaf("host.example.com", key));
        for _ in 0..case.pick(&[0, 1, 1, 1, 1, 2, 2, 3]) {
            case.apply(&OF_CERTIFICATES);
        }
        let has_crls = case.rng.chance(15);
        if has_crls {
            case.add_crls();
        }
        case.chain = case.path.clone();
        case.trusted = vec![case.path[case.path.len() - 1].clone()];
        if case.rng.chance(60) {
            case.chain.pop();
        }
        for _ in 0..case.pick(&[0, 0, 1, 1, 2]) * usize::from(!has_crls) {
            case.apply(&OF_STORES);
        }
        case
    }

    fn apply(&mut self, changes: &[Change]) {
        let weighted = changes.iter().flat_map(|change| vec![*change; change.1]);
        let (name, _, change) = self.pick(&Vec::from_iter(weighted));
        self.changes.push(name);
        change(self);
    }

    fn pick<T: Clone>(&mut self, items: &[T]) -> T {
        self.rng.pick(items).clone()
    }

    /// One or two of the items.
    fn pick_some<T: Clone + PartialEq>(&mut self, items: &[T]) -> Vec<T> {
        let mut some = Vec::from_iter((0..=self.rng.below(2)).map(|_| self.pick(items)));
        some.dedup();
        some
    }

    /// A key of one of these kinds, and one that the path does not have if there is any.
    fn key(&mut self, kinds: &[&str]) -> &'static Key {
        let all = KEYS.iter().filter(|key| kinds.contains(&key.kind.as_str()));
        let is_used = |key: &&Key| self.path.iter().any(|draft| draft.key == *key);
        let (used, free): (Vec<_>, Vec<_>) = all.partition(is_used);
        self.pick(if free.is_empty() { &used } else { &free })
    }

    fn fast_key(&mut self) -> &'static Key {
        self.key(&["p256", "ed25519", "rsa2048"])
    }

    fn any_link(&mut self) -> usize {
        self.rng.below(self.path.len())
    }

    /// Mostly an intermediate authority, where there is one.
    fn any_authority(&mut self) -> usize {
        let count = self.path.len() - 1 - usize::from(self.rng.chance(85));
        1 + self.rng.below(count)
    }

    fn mostly_leaf(&mut self) -> usize {
        if self.rng.chance(70) { 0 } else { self.any_link() }
    }

    fn set(&mut self, at: usize, id: &'static str, content: Vec<u8>) {
        let is_critical = self.rng.chance(40);
        self.path[at].extensions.insert(id, (is_critical, content));
    }

    fn set_key(&mut self, at: usize, key: &'static Key) {
        self.path[at].key = key;
        if at > 0 {
            self.path[at - 1].signer = key;
        }
        if at + 1 == self.path.len() {
            self.path[at].signer = key;
        }
    }

    fn change_key(&mut self) {
        let (at, key) = (self.any_link(), self.key(&["p384", "p521", "ed448", "rsa3072", "pss"]));
        self.set_key(at, key);
        if at > 0 {
            self.path[at - 1].hash = self.pick(&[Hash::Sha256, Hash::Sha384, Hash::Sha512]);
        }
    }

    fn change_hash(&mut self) {
        let at = self.any_link();
        let hash = self.pick(&[Hash::Sha224, Hash::Sha384, Hash::Sha512, Hash::Sha512_256]);
        let is_pss = self.path[at].signer.is_rsa() && self.rng.chance(60);
        let pss = Hash::Pss(self.pick(&[0, 32, 64, 222]));
        self.path[at].hash = if is_pss { pss } else { hash };
    }

    fn weaken(&mut self) {
        let at = self.any_link();
        match self.pick(&["sha1", "sha1", "sha1", "rsa1024", "rsa1024", "md5", "rsa512", "dsa"]) {
            "sha1" => self.path[at].hash = Hash::Sha1,
            "md5" => {
                let key = self.key(&["rsa2048"]);
                self.set_key(1, key);
                self.path[0].hash = Hash::Md5;
            }
            kind => {
                let key = self.key(&[kind]);
                self.set_key(if kind == "dsa" { 0 } else { at }, key);
            }
        }
    }

    fn make_version_1(&mut self) {
        let (any, root) = (self.any_link(), self.path.len() - 1);
        let at = self.pick(&[0, root, any]);
        self.path[at].extensions.clear();
    }

    fn change_basic_constraints(&mut self) {
        let at = if self.rng.chance(25) { 0 } else { self.any_authority() };
        match self.rng.below(7) {
            0 => drop(self.path[at].extensions.remove(BASIC_CONSTRAINTS)),
            1 => self.set(at, BASIC_CONSTRAINTS, sequence(&[])),
            _ => {
                let limit = self.pick(&[None, Some(0), Some(0), Some(0), Some(1), Some(300)]);
                self.set(at, BASIC_CONSTRAINTS, authority_constraints(limit));
            }
        }
    }

    fn change_key_usage(&mut self) {
        let at = self.any_link();
        match self.pick(&[0, 0x80, 0xa0, 0x20, 0x08, 0x40, 0x04, 0x84, 0x86, 0x02]) {
            0 => drop(self.path[at].extensions.remove(KEY_USAGE)),
            usage => self.set(at, KEY_USAGE, bits(usage)),
        }
    }

    fn add_extended_usage(&mut self) {
        let usages = self.pick_some(&[
            "1.3.6.1.5.5.7.3.1",
            "1.3.6.1.5.5.7.3.2",
            "1.3.6.1.5.5.7.3.3",
            "2.5.29.37.0",
            "1.3.6.1.4.1.311.10.3.3",
            "2.16.840.1.113730.4.1",
        ]);
        let (at, usages) = (self.mostly_leaf(), usages.into_iter().map(oid));
        self.set(at, EXTENDED_USAGE, sequence(&Vec::from_iter(usages)));
    }

    fn add_netscape_type(&mut self) {
        let (at, types) = (self.mostly_leaf(), self.pick(&[0x80, 0x40, 0xc0, 0x20, 0x04]));
        self.set(at, "2.16.840.1.113730.1.1", bits(types));
    }

    fn add_policies(&mut self) {
        let statement = sequence(&[oid("1.3.6.1.5.5.7.2.1"), value(22, b"http://example.com")]);
        for at in 0..self.path.len() {
            let qualifiers =
                self.rng.chance(15).then(|| sequence(std::slice::from_ref(&statement)));
            let policy = |id| sequence(&[oid(id), qualifiers.clone().unwrap_or_default()]);
            let policies = Vec::from_iter(self.pick_some(&POLICIES).into_iter().map(policy));
            if self.rng.chance(90) {
                self.set(at, "2.5.29.32", sequence(&policies));
            }
            if self.rng.chance(50) {
                let required = value(0x80, &[self.pick(&[0, 0, 1, 2])]);
                let no_mapping = value(0x81, &[self.pick(&[0, 1])]);
                let both = [required.clone(), no_mapping.clone()].concat();
                let fields = self.pick(&[required.clone(), required, no_mapping, both]);
                self.set(at, "2.5.29.36", sequence(&[fields]));
            }
            if self.rng.chance(30) {
                let ids = &POLICIES[usize::from(self.rng.chance(85))..];
                let mapping = sequence(&[oid(self.pick(ids)), oid(self.pick(ids))]);
                self.set(at, "2.5.29.33", sequence(&[mapping]));
            }
            if self.rng.chance(15) {
                let skipped = self.pick(&[0, 1]);
                self.set(at, "2.5.29.54", integer(skipped));
            }
        }
    }

    fn add_other_extension(&mut self) {
        let at = self.any_link();
        let (id, content) = self.pick(&[
            // as other programs than OpenSSL write them: all bits counted, and a default that is spelled out
            (KEY_USAGE, value(3, &[0, 0x86])),
            (KEY_USAGE, value(3, &[7, 0x86, 0])),
            (BASIC_CONSTRAINTS, sequence(&[value(1, &[0])])),
            (
                ALTERNATIVE_NAMES,
                sequence(&[value(
                    0xa0,
                    &[oid("1.3.6.1.4.1.311.20.2.3"), value(0xa0, &value(UTF8, b"ann@corp"))]
                        .concat(),
                )]),
            ),
            ("1.3.6.1.4.1.99999.2", value(5, &[])),
            ("2.5.29.18", sequence(&[value(DNS, b"ca.example.com")])),
            (DISTRIBUTION_POINTS, sequence(&[sequence(&[point("file:/none")])])),
            (ALTERNATIVE_NAMES, sequence(&[value(DNS, b"a_b.example.com")])),
        ]);
        self.set(at, id, content);
    }

    /// Subtrees and names of one kind.
    fn names_of_kind(kind: u8) -> [Vec<Vec<u8>>; 2] {
        let texts = |list: &str| Vec::from_iter(list.split(' ').map(|text| text.into()));
        let lists = match kind {
            DNS => [
                texts(
                    "example.com EXAMPLE.com .example.com host.example.com ample.com example.org",
                ),
                texts(
                    "host.example.com example.com A.Host.Example.com *.example.com a.example.org",
                ),
            ],
            EMAIL => [
                texts("example.com .example.com ann@example.com"),
                texts("ann@example.com joann@EXAMPLE.com ann@mail.example.com ann@example.org"),
            ],
            URI => [
                texts("example.com .example.com"),
                texts(
                    "spiffe://example.com/a https://a.example.com:8/b http://example.org urn:a:b",
                ),
            ],
            ADDRESS => [
                vec![
                    vec![10, 0, 0, 0, 255, 0, 0, 0],
                    vec![10, 1, 0, 0, 255, 255, 0, 0],
                    [[0xfd].as_slice(), &[0; 15], &[0xff], &[0; 15]].concat(),
                ],
                vec![vec![10, 1, 2, 3], vec![10, 2, 2, 3], vec![192, 0, 2, 1], vec![0xfd; 16]],
            ],
            _ => [
                vec![
                    name("Example", "", UTF8),
                    name("EXAMPLE", "", 19),
                    name("Example", "", 30),
                    name("Other", "", UTF8),
                    name("Example", "host.example.com", UTF8),
                ],
                vec![name("Example", "a", UTF8), name("Other", "a", UTF8)],
            ],
        };
        lists.map(|list| list.iter().map(|content| value(kind, content)).collect())
    }

    /// JDK 17 loses subtrees when it merges the constraints of two authorities. So each of two authorities has one
    /// subtree, and the two do not contradict each other.
    fn add_name_constraints(&mut self) {
        if (self.path.iter()).any(|draft| draft.extensions.contains_key(NAME_CONSTRAINTS)) {
            return;
        }
        let mut names = Vec::new();
        let mut kinds = self.pick_some(&[DNS, DNS, EMAIL, URI, ADDRESS, DIRECTORY]);
        kinds.sort_unstable();
        let limit = if kinds.len() > 1 { 1 } else { 2 };
        if kinds == [DNS] && self.rng.chance(40) {
            let tag = self.pick(&[0xa0, 0xa0, 0xa1]);
            for (tag, domain) in [(0xa0, "example.com"), (tag, "host.example.com")] {
                let subtree = sequence(&[value(DNS, domain.as_bytes())]);
                let at = self.any_authority();
                self.set(at, NAME_CONSTRAINTS, sequence(&[value(tag, &subtree)]));
            }
            names = self.pick_some(&Self::names_of_kind(DNS)[1]);
            kinds.clear();
        }
        for kind in kinds {
            let [bases, of_kind] = Self::names_of_kind(kind);
            names.extend(self.pick_some(&of_kind));
            let mut lists = Vec::new();
            for tag in self.pick(&[&[0xa0][..], &[0xa0], &[0xa1]]) {
                let subtrees =
                    self.pick_some(&bases).into_iter().take(limit).map(|b| sequence(&[b]));
                lists.push(value(*tag, &Vec::from_iter(subtrees).concat()));
            }
            if self.rng.chance(20) && kind == DNS && lists[0][0] == 0xa0 {
                lists.push(value(0xa1, &sequence(&[value(DNS, b"a.host.example.com")])));
            }
            let at = self.any_authority();
            self.set(at, NAME_CONSTRAINTS, sequence(&lists));
        }
        self.set(0, ALTERNATIVE_NAMES, sequence(&names));
        if self.rng.chance(25) {
            self.path[0].extensions.remove(ALTERNATIVE_NAMES);
        }
        let common =
            self.pick(&["host.example.com", "a.example.org", "10.1.2.3", "Ann Lee", "ann"]);
        let email = self.pick(&["ann@example.com", "ann@example.org"]);
        let email = self.rng.chance(40).then(|| attribute("1.2.840.113549.1.9.1", 22, email));
        self.path[0].subject = sequence(&[
            attribute("2.5.4.10", UTF8, self.pick(&["Example", "Example", "Other"])),
            attribute("2.5.4.3", UTF8, common),
            email.unwrap_or_default(),
        ]);
    }

    fn change_validity(&mut self) {
        let at = self.any_link();
        self.path[at].years = self.pick(&[(2010, 2021), (2110, 2120), (1960, 9999)]);
    }

    fn respell_issuer(&mut self) {
        let at = self.rng.below(self.path.len() - 1);
        let common = match self.path.len() - at {
            2 => "Root CA".to_owned(),
            above => format!("Issuing CA {}", above - 3),
        };
        let spaced = format!(" {} ", common.replace(' ', "  "));
        let spelling = self.pick(&[common.to_uppercase(), spaced, common.replace(' ', ""), common]);
        let tag = self.pick(&[UTF8, UTF8, 19, 19, 19, 20, 22, 30]);
        self.path[at].issuer = name("Example", &spelling, tag);
    }

    fn add_key_identifiers(&mut self) {
        let at = self.rng.below(self.path.len() - 1);
        let issuer = &mut self.path[at + 1];
        if !issuer.extensions.is_empty() {
            issuer.extensions.insert("2.5.29.14", (false, value(4, &[1])));
        }
        let (name, serial) = (value(DIRECTORY, &issuer.issuer), issuer.serial as u8);
        let mut fields = vec![value(0x80, &[self.pick(&[1, 1, 2])])];
        if self.rng.chance(50) {
            fields.extend([value(0xa1, &name), value(0x82, &[self.pick(&[serial, 99])])]);
        }
        let identifier = (false, sequence(&fields));
        self.path[at].extensions.insert("2.5.29.35", identifier);
    }

    /// Gives an authority the name of its issuer, as after a change of keys.
    fn make_self_issued(&mut self) {
        let at = self.any_authority();
        self.path[at].subject = self.path[at].issuer.clone();
        self.path[at - 1].issuer = self.path[at].subject.clone();
    }

    fn add_crls(&mut self) {
        self.changes.push("CRLs");
        self.crls = self.path[1..].iter().map(|one| one.crl(&[77])).collect();
        // JDK 17 overlooks a revocation if the list spells the issuer differently from the certificate.
        for (crl, below) in self.crls.iter_mut().zip(&self.path) {
            crl.issuer = below.issuer.clone();
        }
        let at = self.rng.below(self.crls.len());
        let (serial, stranger) = (self.path[at].serial, self.fast_key());
        let scopes = [
            point("file:/a"),
            point("file:/b"),
            value(0x81, &[0xff]),
            value(0x82, &[0xff]),
            value(0x83, &[6, 0x40]),
        ];
        let (scope, change) = (self.pick(&scopes), self.rng.below(18));
        let crl = &mut self.crls[at];
        match change {
            0..3 => crl.revoked.push((serial, 2021)),
            3 => crl.revoked.push((serial, 2110)),
            4 => crl.years = self.rng.pick(&[(2020, Some(2021)), (2110, Some(2120))]).to_owned(),
            5 => crl.years.1 = None,
            6 => crl.signer = stranger,
            7 => crl.issuer = name("Example", "Other CA", UTF8),
            8 => drop(crl.extensions.insert("2.5.29.27", (true, integer(1)))),
            9..13 => {
                crl.extensions.insert("2.5.29.28", (true, sequence(&[scope])));
                let points = (false, sequence(&[sequence(&[point("file:/a")])]));
                self.path[at].extensions.insert(DISTRIBUTION_POINTS, points);
            }
            13 => self.set(at + 1, KEY_USAGE, bits(SIGNS_CERTIFICATES)),
            14 => drop(self.path[at + 1].extensions.remove(KEY_USAGE)),
            _ => crl.revoked.clear(),
        }
    }

    fn shuffle(&mut self) {
        for at in 1..self.chain.len() {
            let other = at + self.rng.below(self.chain.len() - at);
            self.chain.swap(at, other);
        }
    }

    fn drop_link(&mut self) {
        if self.chain.len() > 1 {
            let at = 1 + self.rng.below(self.chain.len() - 1);
            self.chain.remove(at);
        }
    }

    /// Adds a stranger, a copy, or a twin with other dates or another key.
    fn add_link(&mut self) {
        let at = self.any_authority();
        let (mut extra, key) = (self.path[at].clone(), self.fast_key());
        match self.rng.below(4) {
            0 => extra = Draft::root("Other CA", key),
            1 => extra.years = (2010, 2021),
            2 => extra.key = key,
            _ => {}
        }
        let at = 1 + self.rng.below(self.chain.len());
        self.chain.insert(at, extra);
    }

    fn trust(&mut self, draft: Draft) {
        if self.rng.chance(60) {
            self.trusted.clear();
        }
        self.trusted.push(draft);
    }

    fn trust_link(&mut self) {
        let at = self.rng.below(self.path.len() - 1);
        self.trust(self.path[at].clone());
    }

    /// Trusts another certificate with the name and key of a link.
    fn trust_twin(&mut self) {
        let at = self.any_link();
        let serial = 50 + self.path[at].serial;
        let years = self.pick(&[(2010, 2021), (2020, 2120)]);
        self.trust(Draft { serial, years, ..self.path[at].clone() });
    }

    fn trust_other_root(&mut self) {
        let root = Draft::root(self.pick(&["Root CA", "Other CA"]), self.fast_key());
        self.trust(root);
    }

    fn cross_sign(&mut self) {
        let other = Draft::root("Older CA", self.fast_key());
        let years = self.pick(&[(2010, 2021), (2020, 2120)]);
        self.chain.push(Draft {
            issuer: other.subject.clone(),
            signer: other.key,
            years,
            ..self.path[self.path.len() - 1].clone()
        });
        self.trust(other);
    }

    fn forge(&mut self) {
        let at = self.rng.below(self.chain.len());
        self.chain[at].signer = self.fast_key();
    }

    fn self_sign(&mut self) {
        let mut leaf = self.path[0].clone();
        if leaf.key.kind != "dsa" {
            (leaf.issuer, leaf.signer) = (leaf.subject.clone(), leaf.key);
        }
        self.chain = vec![leaf.clone()];
        if self.rng.chance(70) {
            self.trust(leaf);
        }
    }
}
