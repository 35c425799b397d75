// Package joinapi is the protocol of "dapr run --join", by which an app on a developer's machine receives calls
// and events from a sidecar in a cluster.
//
// The client upgrades a connection to the sidecar's HTTP API, sends one [Request] and reads one [Answer]. After a
// welcome, the connection carries yamux. The sidecar opens a stream where it would dial its app, and the client
// splices that stream to the local app.
package joinapi

import (
	"errors"
	"fmt"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"
)

// Version is the version of the protocol. New fields of its messages do not change it.
const Version = 1

// The variables of the sidecar, and their values.
const (
	// Variable turns the route on. Its value is ModeDeployed or ModeHolder.
	Variable = "DAPR_JOIN"
	// ModeDeployed is the mode of a sidecar that has an app in its pod.
	ModeDeployed = "true"
	// ModeHolder is the mode of a sidecar whose app is its first session. It has --app-port and --app-protocol if
	// the local app has a port, but never dials that port.
	ModeHolder = "holder"
	// IdleVariable is a duration that replaces DefaultIdle.
	IdleVariable = "DAPR_JOIN_IDLE"
	// DefaultIdle is how long a holder runs without a session. Then it exits with the code 0.
	DefaultIdle = 5 * time.Minute
)

const (
	// Path is the route on the sidecar's HTTP API.
	Path = "/v1.0-alpha1/join"
	// Upgrade is the protocol to which a GET of Path changes.
	Upgrade = "dapr-join"
)

// The limits of the protocol.
const (
	// Lease is how long a side may be silent before the other side ends the session.
	Lease = 6 * time.Second
	// MaxSessions is the number of sessions of one sidecar.
	MaxSessions = 32
	// MaxStreams is the number of connections from one sidecar to one local app.
	MaxStreams = 256
	// MaxWarnings is the number of warnings with different subjects in one session. Further ones are left out.
	MaxWarnings = 100
	// MaxName is the length of a session's name, in bytes.
	MaxName = 63
	// MaxText is the length of the other texts in a request, in bytes.
	MaxText = 256

	maxRequest  = 8 << 10
	maxResponse = 4 << 20
)

// Hello asks for a session.
type Hello struct {
	// Name is the name of the session. See CheckName.
	Name string `json:"name"`
	// AppID is the app that the client expects. Empty means any.
	AppID string `json:"appID,omitempty"`
	// User and Host say who joins. The sidecar cannot verify them.
	User string `json:"user"`
	Host string `json:"host"`
	// Run is random, and the same for all connections of one command. It lets that command replace its own
	// stale connection.
	Run string `json:"run"`
	// TakeAll asks for all calls and events that are not marked for another open session.
	TakeAll bool `json:"takeAll,omitempty"`
	// Protocol is the local app's --app-protocol, or empty if it has no port and so receives nothing. The
	// sidecar speaks it on the streams, with TLS for https and grpcs.
	Protocol string `json:"protocol,omitempty"`
	// Port is the local app's port, for the header Host and for messages. It may be 0.
	Port int `json:"port,omitempty"`
}

// Validate returns an error that names an invalid field.
func (h Hello) Validate() error {
	switch {
	case h.Run == "":
		return errors.New("the id of the run is missing")
	case h.TakeAll && h.Protocol == "":
		return errors.New("--take all needs an app that receives calls: give its port with --app-port")
	}
	return errors.Join(CheckName(h.Name), checkText("app id", h.AppID), checkText("user", h.User), checkText("host", h.Host),
		checkText("id of the run", h.Run), checkText("protocol", h.Protocol))
}

func checkText(field, text string) error {
	if len(text) > MaxText || !utf8.ValidString(text) || strings.ContainsFunc(text, func(r rune) bool { return !unicode.IsPrint(r) }) {
		return fmt.Errorf("the %s must be at most %d bytes of printable text", field, MaxText)
	}
	return nil
}

// Welcome describes the sidecar that has opened a session.
type Welcome struct {
	AppID     string `json:"appID"`
	Namespace string `json:"namespace"`
	// Holder says that the sidecar has ModeHolder.
	Holder bool `json:"holder,omitempty"`
	// IsApp says that the session is the app of a holder. Only then may it host actors and workflow workers,
	// and open streaming subscriptions.
	IsApp         bool           `json:"isApp,omitempty"`
	Components    []Component    `json:"components,omitempty"`
	Subscriptions []Subscription `json:"subscriptions,omitempty"`
	// Warnings are sentences for the user.
	Warnings []string `json:"warnings,omitempty"`
}

// Component is a component of the sidecar.
type Component struct {
	Name string `json:"name"`
	Type string `json:"type"`
}

// Subscription is a subscription of the app.
type Subscription struct {
	PubSub string `json:"pubsub"`
	Topic  string `json:"topic"`
}

// Info describes an open session.
type Info struct {
	Name    string    `json:"name"`
	User    string    `json:"user"`
	Host    string    `json:"host"`
	TakeAll bool      `json:"takeAll,omitempty"`
	IsApp   bool      `json:"isApp,omitempty"`
	Since   time.Time `json:"since"`
}

// Who returns "user@host".
func (i Info) Who() string { return i.User + "@" + i.Host }

// Ending asks to end a session.
type Ending struct {
	Name string `json:"name"`
	// By says who ends it, for the log and for the session's user.
	By string `json:"by"`
}

// Request is the client's first message. Exactly one of Join, List and End is set.
type Request struct {
	Version int     `json:"version"`
	Join    *Hello  `json:"join,omitempty"`
	List    bool    `json:"list,omitempty"`
	End     *Ending `json:"end,omitempty"`
}

func (r Request) validate() error {
	switch {
	case r.Join != nil && !r.List && r.End == nil:
		return r.Join.Validate()
	case r.Join == nil && r.List && r.End == nil:
		return nil
	case r.Join == nil && !r.List && r.End != nil:
		return errors.Join(CheckName(r.End.Name), checkText("user", r.End.By))
	}
	return errors.New("the request must have exactly one of join, list and end")
}

// Answer is the sidecar's first message.
type Answer struct {
	Error    *Error   `json:"error,omitempty"`
	Welcome  *Welcome `json:"welcome,omitempty"`
	Sessions []Info   `json:"sessions,omitempty"`
}

// Code is the kind of an Error.
type Code string

// The codes of errors.
const (
	// CodeNoRoute means that the sidecar is too old, or does not have Variable.
	CodeNoRoute Code = "ERR_JOIN_NO_ROUTE"
	// CodeToken means that the API token is missing or wrong.
	CodeToken Code = "ERR_JOIN_TOKEN"
	// CodeForbidden means that the connection does not come from a port forward.
	CodeForbidden Code = "ERR_JOIN_FORBIDDEN"
	// CodeVersion means that the sidecar does not speak the client's Version.
	CodeVersion Code = "ERR_JOIN_VERSION"
	// CodeMalformed means that the request is not valid.
	CodeMalformed Code = "ERR_JOIN_MALFORMED"
	// CodeWrongApp means that the sidecar has another app id.
	CodeWrongApp Code = "ERR_JOIN_WRONG_APP"
	// CodeProtocol means that one of the two apps speaks HTTP and the other one gRPC.
	CodeProtocol Code = "ERR_JOIN_PROTOCOL"
	// CodeNameTaken means that another run has a session of this name. If that run is dead, the name is free
	// after Lease.
	CodeNameTaken Code = "ERR_JOIN_NAME_TAKEN"
	// CodeAllTaken means that another session takes all.
	CodeAllTaken Code = "ERR_JOIN_ALL_TAKEN"
	// CodeFull means that the sidecar has MaxSessions.
	CodeFull Code = "ERR_JOIN_FULL"
	// CodeNotFound means that there is no session to end.
	CodeNotFound Code = "ERR_JOIN_NOT_FOUND"
	// CodeEnded means that somebody has ended the session on purpose. The client must not join again.
	CodeEnded Code = "ERR_JOIN_ENDED"
	// CodeUnavailable means that the sidecar is starting or stopping. The client may try again.
	CodeUnavailable Code = "ERR_JOIN_UNAVAILABLE"
)

// Error is a refusal of the sidecar. Its message names the fix.
type Error struct {
	Code    Code   `json:"code"`
	Message string `json:"message"`
}

// Errorf returns an error with a formatted message.
func Errorf(code Code, format string, args ...any) *Error {
	return &Error{Code: code, Message: fmt.Sprintf(format, args...)}
}

func (e *Error) Error() string { return e.Message }

// CodeOf returns the code of an Error in the chain of err. It is empty for other errors, such as those of a
// connection.
func CodeOf(err error) Code {
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Code
	}
	return ""
}
