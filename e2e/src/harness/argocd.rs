//! The health checks that we ship for Argo CD, run by a server that has Lua 5.1, as Argo CD has.

use crate::{failure::Failure, place::repository, workload::client::RedisClient};
use serde_json::Value;

/// The health of an object, such as `Healthy`.
pub async fn health(lua: &mut RedisClient, object: &Value) -> Result<String, Failure> {
    let text = std::fs::read_to_string(repository().join("charts/argocd-health.yaml")).map_err(Failure::of("read the health checks"))?;
    let patch: Value = serde_yaml_ng::from_str(&text).map_err(Failure::of("parse the health checks"))?;
    let key = format!("resource.customizations.health.strata.dev_{}", object["kind"].as_str().unwrap_or_default());
    let check = patch["data"][&key].as_str().ok_or_else(|| Failure::broken(format!("{key} is missing")))?;
    // Argo CD gives a check neither `string` nor `math`.
    let script = format!("local function check(obj, string, math)\n{check}\nend\nreturn check(cjson.decode(ARGV[1])).status");
    let reply = lua.ask(redis::cmd("EVAL").arg(script).arg(0).arg(object.to_string())).await.map_err(Failure::Broken)?;
    redis::from_redis_value(reply).map_err(Failure::of("read the health"))
}
