-- Health of a Memory in Argo CD: whether it has its owner and its claim.
local function health(status, message)
  return { status = status, message = message }
end

local status = obj.status
if not status or status.observedGeneration ~= obj.metadata.generation then
  return health("Progressing", "waiting for the workload controller (hatrack manifests agents)")
end
if status.problem then
  return health("Degraded", status.problem)
elseif status.phase == "Owned" then
  return health("Healthy", "")
end
local phases = { Pending = "Progressing", Retained = "Suspended", Composting = "Suspended", Forgotten = "Suspended" }
return health(phases[status.phase] or "Unknown", status.phase .. ": there is no Agent " .. obj.spec.owner)
