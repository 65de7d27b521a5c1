//! Certificates and users of the client ports: what reaches the nodes, when, and what is said of bad input.

use crate::{
    decide::subject,
    jobs::{serving, yaml},
};
use k8s_openapi::jiff::SignedDuration;
use kube::ResourceExt;
use rcgen::{CertificateParams, ExtendedKeyUsagePurpose, KeyPair, date_time_ymd};
use strata_operator::{
    access::{self, Secrets},
    certificates::Entries,
    decide::decide,
    decision::Act,
    names::{ANNOTATION_FINGERPRINT, ANNOTATION_ROTATE_TLS, Names},
    observation::Observation,
};

struct World {
    seen: Observation,
    secrets: Secrets,
    in_use: Vec<String>,
}

impl World {
    fn new(tls: &str) -> World {
        let mut seen = serving();
        (seen.cluster.spec.tls, seen.now) = (Some(yaml(tls)), "2026-06-01T00:00:00Z".parse().expect("a time"));
        World { seen, secrets: Secrets::new(), in_use: Vec::new() }
    }

    /// Passes until nothing more is written; the condition then.
    fn settle(&mut self) -> String {
        for _ in 0..5 {
            let review =
                access::review(&self.seen.cluster, &self.secrets, &[("pod".to_owned(), self.in_use.clone())].into(), self.seen.now);
            self.seen.access = review.fact.clone();
            let decision = decide(&self.seen);
            if !decision.acts.contains(&Act::ClientAccess) {
                let said = decision.status.conditions.iter().find(|said| said.type_ == "ClientAccessReady").expect("it is declared");
                return format!("{} {}: {}", said.status, said.reason, said.message);
            }
            let (name, entries) = access::generate(&self.seen.cluster, &self.secrets, &review, self.seen.now).expect("keys are made");
            self.put(&name, entries);
        }
        panic!("the Secrets are written again and again")
    }

    #[track_caller]
    fn says(&mut self, reason: &str, words: &str) {
        let said = self.settle();
        assert!(said.starts_with(reason) && said.contains(words), "{said}");
    }

    fn put(&mut self, name: &str, entries: Entries) {
        self.secrets.insert(name.to_owned(), (entries, "7".to_owned()));
    }

    fn mounted(&self) -> Entries {
        self.secrets[&Names::of(&self.seen.cluster).access()].0.clone()
    }

    fn load(&mut self) {
        self.settle();
        self.in_use = self.mounted().values().map(|text| access::digest(text)).collect();
        replace_pods(&mut self.seen);
    }

    fn published(&self) -> usize {
        self.seen.access.authorities.as_ref().map_or(0, |pem| pem.matches("BEGIN").count())
    }

    fn changes_pods(&self) -> bool {
        let is_set =
            |act: &Act| matches!(act, Act::Apply(object) if object.types.as_ref().is_some_and(|types| types.kind == "StatefulSet"));
        decide(&self.seen).acts.iter().any(is_set)
    }
}

fn replace_pods(seen: &mut Observation) {
    let protection: Vec<String> = access::protection(&seen.cluster).into_iter().map(str::to_owned).collect();
    seen.pods.values_mut().for_each(|pod| pod.protection.clone_from(&protection));
}

const GIVEN: &str = "{secretRef: {name: given}, names: [kv.example.com]}";

fn certificate(change: impl FnOnce(&mut CertificateParams)) -> Entries {
    let (mut params, key) = (CertificateParams::new(["kv.example.com".to_owned()]).expect("a name"), KeyPair::generate().expect("a key"));
    change(&mut params);
    [("tls.crt".to_owned(), params.self_signed(&key).expect("it is signed").pem()), ("tls.key".to_owned(), key.serialize_pem())].into()
}

fn with(mut entries: Entries, key: &str, text: &str) -> Entries {
    entries.insert(key.to_owned(), text.to_owned());
    entries
}

#[test]
fn a_certificate_that_would_not_work_replaces_nothing() {
    let (mut world, good) = (World::new(GIVEN), certificate(|_| ()));
    world.says("False SecretMissing", "no pod is changed");
    assert!(!world.changes_pods());
    world.put("given", good.clone());
    world.says("Unknown Loading", "waiting for pod");
    assert!(world.changes_pods() && world.seen.access.loaded.is_empty());
    world.load();
    world.says("True Loaded", "");
    assert_eq!(world.seen.access.loaded["given"], "7");
    for (bad, words) in [
        (certificate(|params| params.not_after = date_time_ymd(2026, 5, 1)), "expired at 2026-05-01"),
        (certificate(|params| params.not_before = date_time_ymd(2026, 7, 1)), "not valid before 2026-07-01"),
        (certificate(|params| params.subject_alt_names.clear()), "not valid for kv.example.com"),
        (certificate(|params| params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth]), "not for servers"),
        (with(certificate(|_| ()), "tls.key", &good["tls.key"]), "does not belong"),
        (with(good.clone(), "tls.key", "rubbish"), "tls.key is not"),
        (with(good.clone(), "tls.crt", "rubbish"), "tls.crt is not"),
    ] {
        world.put("given", bad);
        world.says("False InvalidCertificate", words);
        assert!(world.mounted() == good && world.seen.access.loaded.is_empty() && world.changes_pods());
    }
}

#[test]
fn an_overdue_renewal_is_said_and_a_short_life_is_not() {
    for (month, reason) in [(3, "False CertificateExpiring"), (5, "True")] {
        let mut world = World::new(GIVEN);
        let validity = (date_time_ymd(2026, month, 31), date_time_ymd(2026, 6, 3));
        world.put("given", certificate(|params| (params.not_before, params.not_after) = validity));
        world.load();
        world.says(reason, "");
    }
}

#[test]
fn malformed_users_hold_back_no_certificate() {
    let mut world = World::new(GIVEN);
    world.seen.cluster.spec.auth = Some(yaml("usersSecretRef: {name: given}"));
    world.put("given", with(certificate(|_| ()), "users.acl", "user ada on >secret"));
    world.load();
    let renewed = certificate(|_| ());
    world.put("given", with(renewed.clone(), "users.acl", "user ada on secret"));
    world.load();
    world.says("False InvalidUsers", "line 1, rule 2");
    assert!(world.mounted() == with(renewed, "users.acl", "user ada on >secret") && world.seen.access.loaded.is_empty());
}

#[test]
fn a_user_whose_scripts_depend_on_the_feature_level_is_named_until_its_rules_decide() {
    let mut world = World::new("{}");
    world.seen.cluster.spec.auth = Some(yaml("usersSecretRef: {name: given}"));
    for (rules, is_named) in [
        ("+@read +@write", true),
        ("+@read +@write +eval +evalsha +fcall", false),
        ("+@all -@write", true),
        ("+@read +@write -eval -evalsha -fcall", false),
        ("+@read (~cart:* +@write)", true),
        ("+@write +@scripting", false),
        ("+@write off", false),
    ] {
        world.put("given", with(Entries::new(), "users.acl", &format!("user root on >sesame +@all\nuser ada on >sesame ~* {rules}")));
        world.load();
        world.says("True Loaded", "");
        let conditions = decide(&world.seen).status.conditions;
        let warning = conditions.iter().find(|said| said.type_ == "ScriptRightsStated").map(|said| said.message.as_str());
        assert_eq!(warning.is_some(), is_named, "{rules}");
        let has = |words: &str| warning.is_some_and(|message| message.contains(words));
        assert_eq!(["ada", "+eval +evalsha +fcall", "root", "sesame"].map(has), [is_named, is_named, false, false], "{warning:?}");
        world.seen.cluster.status.as_mut().expect("it serves").conditions = conditions;
    }
}

#[test]
fn clients_get_time_for_a_new_authority_that_was_asked_for_or_lost() {
    let ask = |world: &mut World| world.seen.cluster.metadata.annotations = Some([(ANNOTATION_ROTATE_TLS.into(), "now".into())].into());
    let lose = |world: &mut World| drop(world.secrets.remove(&Names::of(&world.seen.cluster).tls_authority()));
    for cause in [ask, lose] {
        let mut world = World::new("authorityOverlap: 24h");
        world.load();
        let first = world.mounted();
        assert!(!first.contains_key("ca.key"));
        cause(&mut world);
        world.says("True AuthorityPublished", "2026-06-02T00:00:00Z");
        assert!(world.published() == 2 && world.mounted()["tls.crt"] == first["tls.crt"]);
        world.seen.now += SignedDuration::from_hours(24);
        world.says("Unknown Loading", "");
        assert_eq!(world.published(), 2, "a node still shows the old certificate");
        world.load();
        world.says("True Loaded", "");
        assert!(world.published() == 1 && world.mounted()["ca.crt"] != first["ca.crt"]);
    }
}

#[test]
fn another_name_gets_a_certificate_of_the_same_authority() {
    let mut world = World::new("{}");
    world.load();
    let first = world.mounted();
    for name in ["kv.example.com:6379", "kv.example.com.", "*.internal"] {
        world.seen.cluster.spec.tls = Some(yaml(&format!("names: ['{name}']")));
        world.says("False InvalidCertificate", "spec.tls.names");
    }
    assert_eq!(world.mounted(), first);
    world.seen.cluster.spec.tls = Some(yaml("names: ['*.kv.example.com', 192.0.2.7]"));
    world.says("Unknown Loading", "");
    world.load();
    world.seen.cluster.spec.service = yaml("perNode: {announcedHost: '{pod}.example.org'}");
    world.says("Unknown Loading", "");
    assert_eq!(world.mounted()["ca.crt"], first["ca.crt"]);
}

#[test]
fn the_operator_takes_over_before_a_given_certificate_expires_and_at_once_if_clients_know_it() {
    for (first, reason, words) in [(GIVEN, "True AuthorityPublished", "2026-06-10T23:50"), ("{}", "Unknown Loading", "")] {
        let mut world = World::new(first);
        world.put("given", certificate(|params| params.not_after = date_time_ymd(2026, 6, 11)));
        for next in [GIVEN, "{}"] {
            world.load();
            world.seen.cluster.spec.tls = Some(yaml(next));
        }
        world.says(reason, words);
    }
}

#[test]
fn what_is_no_longer_declared_stays_while_a_node_uses_it() {
    let mut world = World::new("{}");
    world.seen.cluster.spec.auth = Some(yaml("usersSecretRef: {name: users}"));
    world.put("users", with(Entries::new(), "users.acl", "user ada on >secret"));
    world.load();
    world.seen.cluster.spec.auth = None;
    for is_kept in [true, false] {
        world.settle();
        assert_eq!(world.mounted().contains_key("users.acl"), is_kept);
        world.in_use.clear();
    }
}

#[test]
fn a_name_that_must_wait_for_a_new_authority_is_a_problem() {
    let mut world = World::new("{}");
    world.seen.cluster.spec.service = yaml("perNode: {announcedHost: '{pod}.example.org'}");
    world.load();
    world.secrets.remove(&Names::of(&world.seen.cluster).tls_authority());
    world.says("True AuthorityPublished", "");
    world.seen.cluster.spec.nodes += 1;
    world.says("False InvalidCertificate", "orders-a-1.example.org");
}

#[test]
fn access_is_not_ready_while_a_pod_takes_plaintext() {
    let mut world = World::new("mode: Optional");
    world.load();
    world.seen.cluster.spec.tls = Some(yaml("mode: Required"));
    world.says("Unknown Restarting", "");
    world.load();
    world.says("True Loaded", "");
}

#[test]
fn a_cluster_is_opened_only_when_every_pod_asks_for_the_password() {
    for (service, policy, object, is_held) in [
        ("type: LoadBalancer", "{}", "Service orders", true),
        ("{}", "enabled: false", "NetworkPolicy orders", true),
        ("annotations: {a: b}", "{}", "Service orders", false),
        ("{}", "clients: [{podSelector: {}}]", "NetworkPolicy orders", false),
    ] {
        let mut seen = serving();
        seen.cluster.spec.auth = Some(yaml("passwordSecretRef: {name: password, key: password}"));
        (seen.cluster.spec.service, seen.cluster.spec.network_policy) = (yaml(service), yaml(policy));
        let is_changed = |seen: &Observation| decide(seen).acts.iter().any(|act| subject(act) == object);
        assert_eq!(is_changed(&seen), !is_held, "{service} {policy}");
        assert_eq!(decide(&seen).status.waiting.iter().any(|line| line.starts_with(object)), is_held);
        replace_pods(&mut seen);
        assert!(is_changed(&seen));
    }
}

/// A cluster whose Service was applied with these settings, and whose pods lack the password that is declared now.
fn unprotected_behind(service: &str) -> Observation {
    let mut seen = serving();
    seen.cluster.spec.service = yaml(service);
    for act in decide(&seen).acts {
        let Act::Apply(object) = act else { continue };
        let key = (object.types.clone().expect("it has a kind").kind, object.name_any());
        seen.applied.insert(key, object.annotations()[ANNOTATION_FINGERPRINT].clone());
    }
    seen.source_ranges.extend(seen.cluster.spec.service.load_balancer_source_ranges.clone().map(|ranges| ("orders".to_owned(), ranges)));
    seen.cluster.spec.auth = Some(yaml("passwordSecretRef: {name: password, key: password}"));
    seen
}

#[test]
fn a_service_can_always_be_narrowed_or_closed() {
    let ranges = |ranges: &str| format!("{{type: LoadBalancer, loadBalancerSourceRanges: [{ranges}]}}");
    let (open, one, both) = ("type: LoadBalancer".to_owned(), ranges("10.0.0.0/8"), ranges("10.0.0.0/8, 192.0.2.0/24"));
    let (internal, closed) = ("{type: LoadBalancer, annotations: {internal: 'true'}}".to_owned(), "{}".to_owned());
    for (before, after, is_applied) in [
        (&open, &one, true),
        (&both, &one, true),
        (&open, &closed, true),
        (&one, &both, false),
        (&one, &open, false),
        (&closed, &one, false),
        (&internal, &one, false),
    ] {
        for is_secret_missing in [false, true] {
            let mut seen = unprotected_behind(before);
            (seen.cluster.spec.service, seen.access.is_incomplete) = (yaml(after), is_secret_missing);
            if is_secret_missing {
                replace_pods(&mut seen);
            }
            assert_eq!(decide(&seen).acts.iter().any(|act| subject(act) == "Service orders"), is_applied, "from {before} to {after}");
        }
    }
}

#[test]
fn a_protected_pod_gets_its_own_service_while_others_wait() {
    let mut seen = unprotected_behind("{}");
    seen.cluster.spec.service = yaml("{type: LoadBalancer, perNode: {}}");
    seen.pods.entry("orders-b-0".to_owned()).or_default().protection = vec!["auth".to_owned()];
    let services: Vec<String> = decide(&seen).acts.iter().map(subject).filter(|subject| subject.starts_with("Service ")).collect();
    assert_eq!(services, ["Service orders-b-0-ext"]);
}

#[test]
fn a_mistyped_password_secret_is_named_and_restarts_nothing() {
    let mut world = World { seen: serving(), secrets: Secrets::new(), in_use: Vec::new() };
    world.seen.cluster.spec.auth = Some(yaml("passwordSecretRef: {name: given, key: password}"));
    for (secret, entry, is_usable) in [("other", "password", false), ("given", "other", false), ("given", "password", true)] {
        world.put(secret, with(Entries::new(), entry, "secret"));
        world.seen.access = access::review(&world.seen.cluster, &world.secrets, &Default::default(), world.seen.now).fact;
        let is_named = decide(&world.seen).status.problems.iter().any(|problem| problem.message.contains("the Secret given"));
        assert_eq!((world.changes_pods(), is_named), (is_usable, !is_usable));
    }
}
