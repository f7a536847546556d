-- Health of an Umwelt in Argo CD: whether each affordance includes a hat.
local function health(status, message)
  return { status = status, message = message }
end

local status = obj.status
if not status or status.observedGeneration ~= obj.metadata.generation then
  return health("Progressing", "no operator has checked the Umwelt yet")
end
if #status.unmatched > 0 then
  return health("Degraded", "there is no hat " .. table.concat(status.unmatched, ", "))
end
return health("Healthy", "agents: " .. status.agents)
