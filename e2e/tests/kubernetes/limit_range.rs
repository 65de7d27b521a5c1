//! A namespace whose LimitRange forbids the operator's default requests.

use crate::world::World;
use strata_e2e::failure::Failure;

const SMALL: &str =
    "apiVersion: v1\nkind: LimitRange\nmetadata: {name: small}\nspec: {limits: [{type: Container, max: {memory: 384Mi}}]}\n";

pub async fn a_cluster_starts_within_a_limit_range(world: &mut World) -> Result<(), Failure> {
    world.kube.apply(SMALL).await?;
    let declared = world.declare("limited", "").await;
    world.kube.delete(&["limitrange/small"]).await?;
    let cluster = declared?;
    let output = "--output=jsonpath={.spec.containers[0].resources.requests.memory}";
    let request = world.kube.kubectl(&["get", "pod/limited-a-0", output]).await?;
    Failure::unless(request.trim() == "384Mi", || format!("the pod requests {request:?}"))?;
    world.remove(&cluster).await
}
