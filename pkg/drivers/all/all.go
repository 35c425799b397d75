// Package all registers every driver: those of the package components, and the ones that only
// the program daprd-all has.
package all

import (
	"github.com/go-sql-driver/mysql"
)

// The client for MySQL prints to the process's standard error, past our logger and its
// format, what it also returns as errors.
func init() {
	_ = mysql.SetLogger(&mysql.NopLogger{}) // fails on nil only
}
