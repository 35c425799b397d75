-- Deletes the entries or the lists if the other key is lost, as by eviction. Otherwise the next entry would hide the
-- loss, and members without an entry would stay for ever. A rebuild restores both.
local function dropHalf(entries, lists)
  if redis.pcall("EXISTS", entries, lists) == 1 then
    redis.pcall("DEL", entries, lists)
  end
end

-- Replaces the entry of a workflow instance in the index, and removes its mark. heads has the beginnings of its members
-- in the sorted set, with spaces between them, or is "" to remove the entry. The commands may fail, because a commit
-- must not stop in the middle.
local function setEntry(entries, lists, marks, id, heads)
  dropHalf(entries, lists)
  local old = redis.pcall("HGET", entries, id)
  if type(old) == "string" then
    for head in string.gmatch(old, "%S+") do
      redis.pcall("ZREM", lists, head .. id)
    end
  end
  for head in string.gmatch(heads, "%S+") do
    redis.pcall("ZADD", lists, 0, head .. id)
  end
  if heads == "" then
    redis.pcall("HDEL", entries, id)
  else
    redis.pcall("HSET", entries, id, heads)
  end
  redis.pcall("HDEL", marks, id)
end

