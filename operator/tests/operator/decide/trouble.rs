//! Sentences about what befalls a cluster that serves: silence, replicas that are behind, lost Secrets and a lost state.

use super::World;
use strata_node_api::{Copied, Heard, NodeState, ShardRole, Trust};
use strata_operator::{
    decision::CertificateStep,
    names::ANNOTATION_ROTATE,
    observation::{AuthorityFact, NodeCertificateFact},
};

impl World {
    pub(super) fn trouble(&mut self, words: &[&str]) {
        match words {
            ["pod", pod, "unreachable", reason @ ..] => {
                self.sentence(&["pod", pod, "silent"]);
                self.seen.unreached.insert((*pod).to_owned(), reason.join(" "));
            }
            ["pod", pod, "missing", minutes] => {
                let (store, minutes) = (self.node(pod).store, minutes.parse::<u64>().expect("minutes"));
                self.sentence(&["pod", pod, "silent"]);
                for node in self.nodes.values_mut() {
                    node.uptime_millis = u64::MAX;
                    node.heard = vec![Heard { store, millis_ago: minutes * 60_000 }];
                }
            }
            ["pod", pod, "joined"] => {
                self.node(pod).state = NodeState::Member { cluster: "shop".to_owned(), incarnation: strata_base::IncarnationId(7) };
                self.node(pod).shards.clear();
            }
            ["pod", pod, "reloads"] => {
                let mounted = self.seen.secrets.nodes.clone().expect("there are certificates");
                self.node(pod).trust = Trust { certificate: mounted.fingerprint, authorities: mounted.trusted, ..Trust::default() };
            }
            ["secret", "authority", "deleted"] => {
                self.seen.secrets.authority = None;
                self.seen.secrets.nodes.iter_mut().for_each(|nodes| nodes.is_of_authority = false);
            }
            ["secret", "certificates", "deleted"] => self.seen.secrets.nodes = None,
            ["annotation", value] => {
                let annotations = self.seen.cluster.metadata.annotations.get_or_insert_default();
                annotations.insert(ANNOTATION_ROTATE.to_owned(), (*value).to_owned());
            }
            ["state", "deleted"] => self.seen.state = Ok(None),
            ["state", "saved"] => self.saved = self.seen.state().cloned(),
            ["state", "restored"] => self.seen.state = Ok(self.saved.clone()),
            ["shard", ordinal, "behind", millis] => self.lag(ordinal, Some(millis.parse().expect("milliseconds"))),
            ["shard", ordinal, "keeps", "up"] => self.lag(ordinal, None),
            ["shard", ordinal, "copied", part] => self.copy(ordinal, part),
            ["shard", ordinal, "leaderless", millis] => {
                let (shard, millis) = (self.shard(ordinal.parse().expect("an ordinal")), millis.parse().expect("milliseconds"));
                for held in self.nodes.values_mut().flat_map(|node| &mut node.shards).filter(|held| held.shard == shard) {
                    (held.role, held.leader, held.leaderless_millis) = (ShardRole::Follower, None, Some(millis));
                    held.progress.clear();
                }
            }
            _ => panic!("no sentence {words:?}: see the head of decide.rs"),
        }
    }

    /// How much of the files the newest member of a shard has.
    fn copy(&mut self, ordinal: &str, part: &str) {
        let (done, total) = part.split_once('/').expect("done/total");
        let (done_bytes, total_bytes) = (done.parse().expect("bytes"), total.parse().expect("bytes"));
        let shard = self.shard(ordinal.parse().expect("an ordinal"));
        let held = self.nodes.values_mut().flat_map(|node| &mut node.shards).filter(|held| held.shard == shard);
        if let Some(progress) = held.flat_map(|held| &mut held.progress).max_by_key(|progress| progress.peer) {
            (progress.in_snapshot, progress.matched) = (done_bytes < total_bytes, if done_bytes < total_bytes { 0 } else { 5 });
            progress.copied = Some(Copied { done_bytes, total_bytes, millis: 10_000 }).filter(|_| progress.in_snapshot);
        }
    }

    /// For how long the leader of a shard has not known the first other member to keep up.
    fn lag(&mut self, ordinal: &str, behind_millis: Option<u64>) {
        let shard = self.shard(ordinal.parse().expect("an ordinal"));
        let mut held = self.nodes.values_mut().flat_map(|node| &mut node.shards);
        let leader = held.find(|held| held.shard == shard && held.role == ShardRole::Leader).expect("the shard has a leader");
        leader.progress[0].behind_millis = behind_millis;
    }

    /// What becomes of the Secrets.
    pub(super) fn change_certificates(&mut self, step: CertificateStep) {
        let secrets = &mut self.seen.secrets;
        if step == CertificateStep::NewAuthority || secrets.authority.is_none() {
            self.issued += 1;
            let expires = self.seen.now.checked_add(k8s_openapi::jiff::SignedDuration::from_hours(87_600)).expect("a time");
            let rotation = self.seen.cluster.metadata.annotations.as_ref().and_then(|all| all.get(ANNOTATION_ROTATE)).cloned();
            secrets.authority = Some(AuthorityFact { fingerprint: format!("authority-{}", self.issued), expires, rotation });
        }
        let authority = secrets.authority.as_ref().expect("there is one").fingerprint.clone();
        match (step, &mut secrets.nodes) {
            (CertificateStep::NewAuthority, Some(nodes)) => nodes.is_of_authority = false,
            (CertificateStep::Trust, Some(nodes)) => nodes.trusted.insert(0, authority),
            (CertificateStep::DistrustOthers, Some(nodes)) => nodes.trusted = vec![authority],
            (_, nodes) => {
                let trusted = nodes.take().map_or(vec![authority], |nodes| nodes.trusted);
                self.issued += 1;
                *nodes = Some(NodeCertificateFact { fingerprint: format!("certificate-{}", self.issued), is_of_authority: true, trusted });
            }
        }
    }
}
