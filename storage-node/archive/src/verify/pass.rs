//! One pass over an archive: the walk through each incarnation, and then the plans.

use super::{
    BackupRestorable, Depth, Restorable, RowDecoder,
    listing::Names,
    plans::Plans,
    walk::{Findings, Walk},
};
use crate::{
    format::{documents::Retention, layout::Name},
    read::{
        lineage,
        survey::{Source, Survey, read_lineage},
    },
    task::Client,
};
use std::collections::BTreeSet;
use strata_base::IncarnationId;

pub(super) struct Pass {
    /// The lineage at its start.
    began_with: Survey,
    pub(super) findings: Findings,
    pub(super) incarnations: Vec<Restorable>,
    pub(super) backups: Vec<BackupRestorable>,
    pub(super) choice: Result<IncarnationId, String>,
}

impl Pass {
    /// Walks only if there is a decoder. If `suspects` are given and retention moves during the walk, it reports no other object as missing.
    pub(super) async fn run(
        client: &Client,
        began_with: Survey,
        (depth, named_before): (Depth, Names),
        decoder: Option<RowDecoder>,
        suspects: Option<&BTreeSet<String>>,
    ) -> Pass {
        let (mut findings, mut survey) = (Findings { named_before, ..Findings::default() }, began_with.clone());
        for name in survey.children.keys().map(|(parent, number)| Name::Child(*parent, *number)).chain([Name::Owner]) {
            findings.named.insert(name);
        }
        if let Some(decoder) = decoder {
            for (at, found) in &mut survey.incarnations {
                Source::new(client, at.clone()).read_records(found.backups_mut()).await;
                Walk::new(Source::new(client, at.clone()), found, &mut findings, depth, decoder).run().await;
            }
            // The walk may take hours, in which a running cluster trims its archive and restarts nodes.
            survey = read_again(client, &survey).await;
            if let Some(suspects) = suspects.filter(|_| retentions(&survey).ne(retentions(&began_with))) {
                findings.missing.retain(|key| suspects.contains(key));
            }
        }
        let mut plans = Plans { client, lineage: &survey, findings: &mut findings, depth };
        let (incarnations, backups) = (plans.incarnations().await, plans.backups().await);
        let choice = lineage::choose(&survey, None).map(|at| at.incarnation).map_err(|error| error.to_string());
        Pass { began_with, findings, incarnations, backups, choice }
    }

    /// Whether retention has moved on since its start.
    pub(super) async fn was_overtaken(&self, client: &Client) -> bool {
        retentions(&read_again(client, &self.began_with).await).ne(retentions(&self.began_with))
    }
}

async fn read_again(client: &Client, lineage: &Survey) -> Survey {
    read_lineage(client, lineage.place.clone(), lineage.layout.clone()).await
}

fn retentions(lineage: &Survey) -> impl Iterator<Item = Option<&Retention>> {
    lineage.incarnations.values().map(|found| found.newest()?.retention.as_ref())
}
