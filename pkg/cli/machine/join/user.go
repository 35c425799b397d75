package join

import (
	"cmp"
	"os"
	"os/user"
	"strings"
)

// User returns the names by which others see who has started or ended a session. Each is empty if it is not known.
func User(getenv func(string) string) (account, host string) {
	if account = cmp.Or(getenv("USER"), getenv("USERNAME")); account == "" {
		if current, err := user.Current(); err == nil {
			account = current.Username
		}
	}
	host, _ = os.Hostname()                                       // it is only shown
	return account[strings.LastIndexByte(account, '\\')+1:], host // without the domain of Windows
}
