package embeddedredis

import (
	"slices"
	"strconv"
	"strings"
)

func set(words string) map[string]bool {
	all := make(map[string]bool)
	for word := range strings.FieldsSeq(words) {
		all[word] = true
	}
	return all
}

var (
	// passive commands change no data, although miniredis does not mark them as read-only.
	passive = set(`AUTH CLIENT CLUSTER COMMAND DISCARD ECHO EXEC HELLO INFO MEMORY MULTI OBJECT PING PSUBSCRIBE PUBLISH PUBSUB
		PUNSUBSCRIBE QUIT SCRIPT SELECT SUBSCRIBE TIME UNSUBSCRIBE UNWATCH WAIT WATCH`)
	readsExpiry = set(`TTL PTTL EXPIRETIME PEXPIRETIME`)
	// needsNoRoom are the writes that run although the data has reached its limit.
	needsNoRoom = set(`DEL DELEX UNLINK GETDEL GETEX FLUSHDB FLUSHALL EXPIRE EXPIREAT PEXPIRE PEXPIREAT PERSIST HDEL SREM SPOP
		LPOP RPOP LMPOP BLPOP BRPOP BLMPOP LREM LTRIM ZREM ZREMRANGEBYLEX ZREMRANGEBYRANK ZREMRANGEBYSCORE
		ZPOPMIN ZPOPMAX ZMPOP BZPOPMIN BZPOPMAX BZMPOP`)
	// countsChanges are the writes that have changed nothing if they reply 0.
	countsChanges = set(`DEL DELEX UNLINK EXPIRE EXPIREAT PEXPIRE PEXPIREAT PERSIST SETNX MSETNX RENAMENX COPY MOVE HDEL HSETNX
		SADD SREM SMOVE LREM ZREM ZREMRANGEBYLEX ZREMRANGEBYRANK ZREMRANGEBYSCORE`)
)

// writes reports whether a command may change data.
func (d *database) writes(verb string) bool {
	if own, found := streamCommands[verb]; found {
		return own.writes
	}
	commands := d.mini.Server()
	return !passive[verb] && commands.IsRegisteredCommand(verb) && !commands.IsReadOnlyCommand(verb)
}

// hasChanged reports whether a write may have changed something.
func hasChanged(command []string, reply string) bool {
	switch verb := command[0]; {
	case isError(reply):
		return false
	case isNull(reply): // it may be the old value
		return verb == "GETSET" || verb == "SET" && slices.ContainsFunc(command[3:], func(s string) bool { return strings.EqualFold(s, "GET") })
	case verb == "SPOP":
		return reply[1:] != "0\r\n"
	default:
		return reply != ":0\r\n" || !countsChanges[verb]
	}
}

// repeatable returns a command with the same effect that makes no random choice.
func repeatable(command []string, reply string) []string {
	if command[0] != "SPOP" {
		return command
	}
	remove := []string{"SREM", command[1]}
	switch popped := decode(reply).(type) {
	case string:
		remove = append(remove, popped)
	case []any:
		for _, member := range popped {
			remove = append(remove, member.(string))
		}
	}
	return remove
}

// keysOf returns the keys that a write may change. For some commands it returns all arguments.
func keysOf(db int, command []string) []name {
	args := command[1:]
	keys, step := args[:min(1, len(args))], 1
	switch command[0] {
	case "FLUSHDB", "FLUSHALL", "SWAPDB":
		return nil
	case "DEL", "UNLINK", "BLPOP", "BRPOP", "BZPOPMIN", "BZPOPMAX", "LMPOP", "BLMPOP", "ZMPOP", "BZMPOP", "GEORADIUS", "GEORADIUSBYMEMBER":
		keys = args
	case "MSET", "MSETNX":
		keys, step = args, 2
	case "RENAME", "RENAMENX", "COPY", "MOVE", "SMOVE", "RPOPLPUSH", "BRPOPLPUSH", "LMOVE", "BLMOVE":
		keys = args[:min(2, len(args))]
	case "BITOP":
		keys = args[len(keys):min(2, len(args))]
	}
	var names []name
	for i := 0; i < len(keys); i += step {
		names = append(names, name{db, keys[i]})
	}
	for i := 1; i < len(args); i++ {
		other, err := strconv.Atoi(args[i])
		switch {
		case err != nil || other < 0:
		case command[0] == "MOVE":
			names[1] = name{other, args[0]}
		case command[0] == "COPY" && i > 2:
			names[1].db = other
		}
	}
	return names
}

// timeoutIndex returns the position of the valid timeout in a command that waits for a list or a
// sorted set, or 0.
func timeoutIndex(command []string) int {
	i := len(command) - 1
	switch command[0] {
	case "BLPOP", "BRPOP", "BRPOPLPUSH", "BLMOVE", "BZPOPMIN", "BZPOPMAX":
	case "BLMPOP", "BZMPOP":
		i = min(1, i)
	default:
		return 0
	}
	if seconds, err := strconv.ParseFloat(command[i], 64); err != nil || seconds < 0 {
		return 0
	}
	return i
}
