// Package outcome tells the errors that are normal results of an API call from those that are failures.
package outcome

import (
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// invokeGroup is the API group whose errors are those of other apps.
const invokeGroup = "invoke"

// Expected reports whether the error of an API call, which may be nil, is no failure. Apps create their indexes, jobs
// and reminders at each start, so it is normal that these already exist. group is that of the call in the API lists,
// or "" for a call that is proxied to an app.
func Expected(group string, err error) bool {
	return err != nil && group != "" && group != invokeGroup && status.Code(err) == codes.AlreadyExists
}
