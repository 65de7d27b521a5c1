# Health checks of Strata's kinds for Argo CD, as a patch of its ConfigMap:
#   kubectl --namespace argocd patch configmap argocd-cm --patch-file charts/argocd-health.yaml
data:
  resource.customizations.health.strata.dev_KVCluster: &health |
    local status = obj.status or {}
    local conditions = {}
    for _, condition in ipairs(status.conditions or {}) do
      conditions[condition.type] = condition
    end
    local function holds(name)
      return conditions[name] ~= nil and conditions[name].status == "True"
    end
    local main = conditions.Ready or conditions.Complete
    local function health(verdict)
      return { status = verdict, message = main.reason .. ": " .. main.message }
    end

    -- The end of a job is final, whatever is edited afterwards.
    if holds("Complete") then return health("Healthy") end
    if holds("Failed") then return health("Degraded") end
    if main == nil or status.observedGeneration ~= obj.metadata.generation then
      return { status = "Progressing", message = "waiting for the operator" }
    end
    if main.reason == "Suspended" then return health("Suspended") end
    -- A node that takes long to restart must not fail the sync that restarted it.
    if status.update ~= nil and holds("Ready") then return health("Progressing") end
    if holds("Degraded") then return health("Degraded") end
    if holds("Progressing") or conditions.Complete ~= nil then return health("Progressing") end
    if holds("Ready") then return health("Healthy") end
    return health("Degraded")
  resource.customizations.health.strata.dev_KVObjectStore: *health
  resource.customizations.health.strata.dev_KVBackup: *health
  resource.customizations.health.strata.dev_KVScheduledBackup: *health
  resource.customizations.health.strata.dev_KVRestore: *health
  resource.customizations.health.strata.dev_KVLoad: *health
