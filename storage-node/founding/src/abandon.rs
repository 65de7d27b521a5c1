//! `--abandon`: a standalone node gives up its archive, and adds a new one with a higher epoch at another path.

use crate::{Folder, Founding, Role, Wish};
use strata_archive::Cut;
use strata_base::{ArchiveEpoch, Hlc};

/// The founding of the new archive, at `now_ms` since the Unix epoch; none unless the folder's archive is at `abandoned`. So the flag acts once.
/// The caller must find the new path empty before it stores this.
pub fn successor(abandoned: &str, wish: &Wish, folder: &Folder, now_ms: u64) -> Option<Founding> {
    // An archive that was never published just takes the new path.
    let old = folder.founding.as_ref().filter(|old| folder.is_published && old.archive.path == abandoned)?;
    let mut first = old.first.clone();
    first.parent = None;
    for shard in &mut first.shards {
        (shard.origin, shard.start) = (None, Cut { hlc: Hlc::from_millis(now_ms.max(1)), ..Cut::default() });
    }
    first.set_archive_epoch(ArchiveEpoch(old.first.archive_epoch().0.saturating_add(1)));
    Some(Founding { role: Role::Archived, archive: wish.archive.clone(), first })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        Beginning, STANDALONE,
        decide::tests::{OWN, STORE, archive, wish},
    };
    use strata_base::FeatureLevel;

    #[test]
    fn a_restored_folder_abandons_its_archive_once_and_needs_no_parent() {
        let (mut wish, plan) = (wish(Role::Archived), archive(STANDALONE).plan.expect("it has a plan"));
        let restored = Beginning::Restored { parent: plan.parent.clone(), plan: Box::new(plan) };
        let founding = Some(Founding::new(&wish, STORE, OWN, &restored, FeatureLevel::NEWEST, 1));
        let old = std::mem::replace(&mut wish.archive.path, "anew".to_owned());
        let mut folder = Folder { founding, ..Folder::default() };
        assert_eq!(successor(&old, &wish, &folder, 9), None, "its restore is not finished");
        folder.is_published = true;
        assert_eq!(successor("mistyped", &wish, &folder, 9), None);
        let next = successor(&old, &wish, &folder, 9).expect("it names the archive");
        assert_eq!(next.first.archive_epoch(), ArchiveEpoch(1));
        assert!(next.first.parent.is_none() && next.first.shards.iter().all(|shard| shard.added_at().is_some()));
        folder.founding = Some(next);
        assert_eq!(successor(&old, &wish, &folder, 9), None);
    }
}
