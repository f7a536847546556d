-- Health of an Agent in Argo CD: whether its program runs, and whether it can think.
local os = require("os")

local function health(status, message)
  return { status = status, message = message }
end

-- A time relative to now, in the format of the probe. Argo CD's os.date ignores "!" if it gets a time.
local function utc(seconds)
  local now = os.date("!*t")
  now.isdst = nil
  return os.date("%Y-%m-%dT%H:%M:%SZ", os.time(now) + seconds)
end

local status = obj.status or {}
if obj.spec.template then
  local workload = status.workload
  if not workload or workload.observedGeneration ~= obj.metadata.generation then
    return health("Progressing", "waiting for the workload controller (hatrack manifests agents)")
  elseif workload.state ~= "Running" then
    local states = { Starting = "Progressing", Stopped = "Suspended", Failed = "Degraded" }
    return health(states[workload.state] or "Unknown", workload.message)
  end
end

local report = status.health
if not report and not obj.spec.probe then
  return health("Healthy", "it has no probe")
elseif not report and obj.metadata.creationTimestamp >= utc(-2 * obj.spec.probe.periodSeconds) then
  return health("Progressing", "the probe has not reported yet")
elseif not report or report.checkedAt < utc(-2 * report.periodSeconds) or report.checkedAt > utc(300) then
  return health("Degraded", "Silent: the probe does not report")
elseif report.state == "Ok" then
  return health("Healthy", "Ok")
end
local states = { Slow = "Healthy", Unresponsive = "Degraded" }
return health(states[report.state] or "Unknown", report.state .. ": " .. report.message)
