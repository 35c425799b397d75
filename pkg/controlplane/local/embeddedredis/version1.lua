-- KEYS has the key of each operation. ARGV has four values for each: "set" or "delete"; the version
-- that the key must have, "" for any, or "-" for none; the value; the time to live in seconds.

for i, key in ipairs(KEYS) do
  local want, kind = ARGV[4 * i - 2], redis.call("TYPE", key)["ok"]
  local have = kind == "none" and "-" or kind == "hash" and redis.call("HGET", key, "version")
  if want ~= "" and want ~= have then
    return i
  end
end

for i, key in ipairs(KEYS) do
  local what, value, ttl = ARGV[4 * i - 3], ARGV[4 * i - 1], tonumber(ARGV[4 * i])
  if what == "delete" or redis.call("TYPE", key)["ok"] ~= "hash" then
    redis.call("DEL", key)
  end
  if what == "set" then
    redis.call("HSET", key, "data", value)
    redis.call("HINCRBY", key, "version", 1)
    if ttl > 0 then
      redis.call("EXPIRE", key, ttl)
    else
      redis.call("PERSIST", key)
    end
  end
end
return 0
