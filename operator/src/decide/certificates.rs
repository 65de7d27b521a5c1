//! What is next for the certificates of a cluster: one step for each pass, from what both Secrets and the nodes say. [`crate::certificates`] has the
//! picture.

use crate::{certificates::wanted_rotation, decision::CertificateStep, observation::Observation, places::started_pods};
use strata_node_api::Trust;

/// What to do, and what is waited for.
pub(super) fn next(seen: &Observation) -> (Option<CertificateStep>, Option<String>) {
    let Some(authority) = &seen.secrets.authority else { return (Some(CertificateStep::NewAuthority), None) };
    let Some(nodes) = &seen.secrets.nodes else { return (Some(CertificateStep::Issue), None) };
    let step = |step, awaited: &str, is_done: &dyn Fn(&Trust) -> bool| {
        let pods = started_pods(seen);
        let late: Vec<String> = pods.filter(|pod| !seen.reports.get(pod).is_some_and(|report| is_done(&report.trust))).collect();
        let waits = || format!("the certificate authority is being replaced: waiting until {} {awaited}", late.join(", "));
        if late.is_empty() { (Some(step), None) } else { (None, Some(waits())) }
    };
    if !nodes.trusted.contains(&authority.fingerprint) {
        (Some(CertificateStep::Trust), None)
    } else if !nodes.is_of_authority {
        step(CertificateStep::Issue, "accept certificates of the new one", &|trust| trust.authorities.contains(&authority.fingerprint))
    } else if nodes.trusted.len() > 1 {
        step(CertificateStep::DistrustOthers, "use certificates of the new one", &|trust| trust.certificate == nodes.fingerprint)
    } else {
        // Only one at a time: those that are trusted do not add up.
        let is_due = authority.is_due(wanted_rotation(seen.cluster.metadata.annotations.as_ref()), seen.now);
        (is_due.then_some(CertificateStep::NewAuthority), None)
    }
}
