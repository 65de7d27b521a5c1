//! Runs `promote`: reads both clusters, and takes the step that [`crate::views::promotion`] names, until there is none.

use crate::{
    Result,
    arguments::{Promote, Target},
    kubectl::{Kubectl, name},
    limits::POLL,
    terminal::note,
    views::promotion::{self, Next, Promotion, Side},
};
use strata_crds::{GROUP, KVCluster, Role, StreamStatus};
use tokio::time::{MissedTickBehavior, interval, timeout};

pub async fn run(kubectl: &Kubectl, arguments: &Promote) -> Result<Promotion> {
    let mut progress = "reading the clusters".to_owned();
    let why = tokio::select! {
        biased;
        _ = tokio::signal::ctrl_c() => "interrupted",
        ended = timeout(arguments.timeout, follow(kubectl, arguments, &mut progress)) => match ended {
            Ok(result) => return result,
            Err(_) => "not done within --timeout",
        },
    };
    Err(format!("{why}: {progress}; roles that were set stay set, and the same command continues from there"))
}

async fn follow(kubectl: &Kubectl, arguments: &Promote, progress: &mut String) -> Result<Promotion> {
    let Promote { cluster, table, force, from, .. } = arguments;
    let other = Kubectl {
        namespace: arguments.from_namespace.clone().or(kubectl.namespace.clone()),
        context: arguments.from_context.clone().or(kubectl.context.clone()),
        kubeconfig: arguments.from_kubeconfig.clone().or(kubectl.kubeconfig.clone()),
    };
    let [here, there] = [cluster, from.as_ref().unwrap_or(cluster)].map(|name| Target { cluster: Some(name.clone()) });
    let (mut polls, mut loss) = (interval(POLL), None);
    polls.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        polls.tick().await;
        let heir = kubectl.cluster(&here).await?;
        let source = if *force { None } else { Some(other.cluster(&there).await.map_err(|why| format!("the old primary: {why}"))?) };
        let (new, old) = (Side::of(&heir, table)?, source.as_ref().map(|source| Side::of(source, table)).transpose()?);
        let behind = heir.status.as_ref().and_then(|status| status.stream(table)).filter(|stream| *force && stream.position.is_some());
        loss = behind.map(StreamStatus::loss).or(loss);
        let now = match old.as_ref().map_or_else(|| Ok(promotion::forced(&new)), |old| promotion::planned(&new, old))? {
            Next::Wait(what) => what,
            Next::Promote => {
                loss = loss.or_else(|| force.then(|| StreamStatus { table: table.clone(), ..StreamStatus::default() }.loss()));
                loss.iter().chain(&new.dependency()).for_each(|warning| note(&format!("warning: {warning}")));
                set_role(kubectl, &heir, table, Role::Primary, *force).await?
            }
            Next::Demote => set_role(&other, source.as_ref().expect("only a switchover demotes"), table, Role::Standby, false).await?,
            Next::Done => {
                return Ok(Promotion { table: table.clone(), primary: new.to_string(), standby: old.map(|old| old.to_string()), loss });
            }
        };
        if now != *progress {
            note(&now);
            *progress = now;
        }
    }
}

/// Returns a line of progress.
async fn set_role(kubectl: &Kubectl, cluster: &KVCluster, table: &str, role: Role, removes_mirror: bool) -> Result<String> {
    let (side, object) = (Side::of(cluster, table)?, format!("kvcluster.{GROUP}/{}", name(cluster)));
    let patched = kubectl.run(&["patch", &object, "--type=json", "--patch", &side.patch(role, removes_mirror).to_string()]).await;
    patched.map_err(|why| format!("cannot give {side} the role {role:?}: {why}; the same command continues from here"))?;
    Ok(format!("table {table} of {side} is declared {role:?}"))
}
