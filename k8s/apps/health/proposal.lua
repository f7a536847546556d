-- Health of a Proposal in Argo CD: whether the change was made.
local function health(status, message)
  return { status = status, message = message }
end

local status = obj.status
if not status or status.observedGeneration ~= obj.metadata.generation then
  return health("Progressing", "no operator has judged the proposal yet")
end
if status.phase == "Applied" then
  return health("Healthy", status.message)
end
local phases = { Pending = "Suspended", Approved = "Progressing", Failed = "Degraded", Rejected = "Degraded", Expired = "Degraded" }
return health(phases[status.phase] or "Unknown", status.message)
