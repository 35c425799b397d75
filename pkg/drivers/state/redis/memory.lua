-- Redis applies maxmemory only to the first write of a script. If that is a DEL, even of a missing key, a full server
-- takes all later writes. If it is a save, a full server refuses also a transaction that would free memory.

-- growth returns about how many bytes the operations of write.lua add. Deleting a JSON document counts as nothing.
local function growth()
  local sum, seen = 0, {}
  for i, key in ipairs(KEYS) do
    local what = ARGV[4 * i - 3]
    local saves = what == "set" or what == "setjson"
    if saves then
      sum = sum + #key + #ARGV[4 * i - 1]
    end
    if (saves or what == "delete") and not seen[key] and redis.call("TYPE", key)["ok"] == "hash" then
      seen[key] = true
      sum = sum - #key - redis.call("HSTRLEN", key, "data")
    end
  end
  return sum
end

-- admit makes the first write of a transaction that both saves and deletes. It returns the server's error if that is
-- full and the transaction would add to it. Neither of its writes changes the result of the operations that follow.
local function admit()
  local saved, deletes
  for i, key in ipairs(KEYS) do
    local what = ARGV[4 * i - 3]
    if what == "delete" then
      deletes = true
    elseif what == "set" or what == "setjson" then
      saved = key
    end
  end
  if not saved or not deletes then
    return nil
  end
  local probe = redis.pcall("HSETNX", saved, "data", "")
  if type(probe) ~= "table" or not string.find(probe.err, "OOM ", 1, true) then
    return nil
  end
  if growth() > 0 then
    return probe
  end
  for i, key in ipairs(KEYS) do
    if ARGV[4 * i - 3] == "delete" then
      redis.call("DEL", key)
    end
  end
  return nil
end

