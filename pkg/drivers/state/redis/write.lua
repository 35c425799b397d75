-- Executes all write operations or none.
--
-- KEYS has the key of each operation. ARGV has four values for each operation:
--   1  "set", "delete", or "setjson" to save the value as a JSON document. "add" and
--      "remove" change a set with the value as the member. They may fail, because a user
--      who has no right to sets cannot have built an index. "entry" calls setEntry of
--      entry.lua, with its key and value and those of the two "argument" that follow
--   2  the version that the key must have, "" for any version, or "-" if the key must
--      not exist. After "" or "-", a save may have "+" and the version that the key gets.
--      A version may be followed by "=" and the value that the key must have
--   3  the value
--   4  the time to live in seconds; below 1 means no limit
--
-- Returns 0, or the number of the first operation whose version does not match.
--
-- The first loop checks all versions before the second one writes, because Redis does
-- not undo the writes of a script that fails.

local function kind(key)
  return redis.call("TYPE", key)["ok"]
end

local function version(key)
  local k = kind(key)
  if k == "none" then
    return nil
  elseif k == "hash" then
    return redis.call("HGET", key, "version") or ""
  elseif k == "ReJSON-RL" then
    local v = redis.pcall("JSON.GET", key, ".version")
    return type(v) == "string" and v or ""
  end
  return ""
end

-- matches reports whether a key with the version have meets the condition want.
local function matches(key, have, want)
  if not have or want == have then
    return want == have
  elseif string.sub(want, 1, #have + 1) ~= have .. "=" then
    return false
  end
  local expected = string.sub(want, #have + 2)
  if kind(key) == "hash" then
    return expected == redis.call("HGET", key, "data")
  end
  return expected == redis.pcall("JSON.GET", key, ".data")
end

-- clearUnless deletes a key that has another type than the wanted one.
local function clearUnless(key, wanted)
  local k = kind(key)
  if k ~= wanted and k ~= "none" then
    redis.call("DEL", key)
  end
end

for i, key in ipairs(KEYS) do
  local want = ARGV[4 * i - 2]
  if want ~= "" and string.sub(want, 1, 1) ~= "+" then
    local have = version(key)
    local absent = string.sub(want, 1, 1) == "-"
    if absent and have or not absent and not matches(key, have, want) then
      return i
    end
  end
end

local refusal = admit()
if refusal then
  return refusal
end

for i, key in ipairs(KEYS) do
  local what, value, ttl = ARGV[4 * i - 3], ARGV[4 * i - 1], tonumber(ARGV[4 * i])
  if what == "delete" then
    redis.call("DEL", key)
  elseif what == "add" then
    redis.pcall("SADD", key, value)
  elseif what == "remove" then
    redis.pcall("SREM", key, value)
  elseif what == "entry" then
    setEntry(key, KEYS[i + 1], KEYS[i + 2], value, ARGV[4 * i + 3])
  elseif what ~= "argument" then
    local first = string.match(ARGV[4 * i - 2], "^%-?%+(%d+)")
    if what == "set" then
      clearUnless(key, "hash")
      redis.call("HSET", key, "data", value)
      redis.call(first and "HSET" or "HINCRBY", key, "version", first or 1)
    else
      local last = tonumber(version(key)) or 0
      clearUnless(key, "ReJSON-RL")
      redis.call("JSON.SET", key, "$", value)
      redis.call("JSON.SET", key, ".version", first or string.format("%.0f", last + 1))
    end
    if ttl > 0 then
      redis.call("EXPIRE", key, ttl)
    else
      redis.call("PERSIST", key)
    end
  end
end
return 0
