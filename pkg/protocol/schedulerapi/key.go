package schedulerapi

import (
	"errors"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"

	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"

	"github.com/hyperdapr/dapr/pkg/protocol/reservedactor"
)

// A Kind is the first part of a key.
type Kind string

// The keys of both kinds have Dapr's form.
const (
	Job      Kind = "app"           // app||NAMESPACE||APP||NAME
	Reminder Kind = "actorreminder" // actorreminder||NAMESPACE||TYPE||ID||NAME
)

// Separator follows each part of a key but the name.
const Separator = "||"

// A Key identifies a job of an app or, if ActorType is set, a reminder. A reminder belongs to its actor: its
// AppID only says who has registered it, and is no part of String.
type Key struct {
	Namespace string `json:"namespace"`
	AppID     string `json:"appID,omitempty"`
	ActorType string `json:"actorType,omitempty"`
	ActorID   string `json:"actorID,omitempty"`
	Name      string `json:"name"`
}

// KeyOf returns the key for a name and the metadata of a request. It checks nothing.
func KeyOf(name string, metadata *schedulerv1.JobMetadata) Key {
	actor := metadata.GetTarget().GetActor()
	return Key{Namespace: metadata.GetNamespace(), AppID: metadata.GetAppId(), ActorType: actor.GetType(), ActorID: actor.GetId(), Name: name}
}

// Metadata returns the metadata of requests about k.
func (k Key) Metadata() *schedulerv1.JobMetadata {
	target := &schedulerv1.JobTargetMetadata{}
	if k.ActorType == "" {
		target.Type = &schedulerv1.JobTargetMetadata_Job{Job: &schedulerv1.TargetJob{}}
	} else {
		target.Type = &schedulerv1.JobTargetMetadata_Actor{Actor: &schedulerv1.TargetActorReminder{Type: k.ActorType, Id: k.ActorID}}
	}
	return &schedulerv1.JobMetadata{Namespace: k.Namespace, AppId: k.AppID, Target: target}
}

// String returns the key under which the job is stored and sorted.
func (k Key) String() string {
	if k.ActorType == "" {
		return Prefix(Job, k.Namespace, k.AppID) + k.Name
	}
	return Prefix(Reminder, k.Namespace, k.ActorType, k.ActorID) + k.Name
}

// Validate returns an error that names the part that is missing or wrong.
func (k Key) Validate() error {
	switch {
	case k.Namespace == "":
		return errors.New("the namespace is empty")
	case k.ActorType == "" && k.ActorID != "":
		return errors.New("the actor type is empty")
	case k.ActorType == "" && k.AppID == "":
		return errors.New("the app id is empty")
	case k.ActorType != "" && k.ActorID == "":
		return errors.New("the actor id is empty")
	}
	key := k.String()
	n := utf8.RuneCountInString(key)
	if k.isOfInstance() { // each instance that could start must be able to have timers
		n -= utf8.RuneCountInString(Escape(k.ActorID))
	}
	if n = max(n, len(k.AppID)); n > MaxKeyLength {
		return fmt.Errorf("the name has %d characters with its namespace and its app or actor, and the limit is %d; use a shorter name or id", n, MaxKeyLength)
	}
	if err := ValidateName(k.Name); err != nil {
		return err
	}
	if !utf8.ValidString(key) || strings.ContainsFunc(key, unicode.IsControl) {
		return fmt.Errorf("the key %q has a control character or is not UTF-8", key)
	}
	return nil
}

// isOfInstance reports whether the actor id names a workflow instance, which has a limit of its own.
func (k Key) isOfInstance() bool {
	hasInstances := reservedactor.IsKind(k.ActorType, reservedactor.Workflow) || reservedactor.IsKind(k.ActorType, reservedactor.Retentioner)
	return hasInstances && len(k.ActorID) <= reservedactor.MaxInstanceID
}

// ValidateName checks the name of a job or reminder, which becomes part of a URL's path.
func ValidateName(name string) error {
	switch {
	case name == "":
		return errors.New("the name is empty")
	case utf8.RuneCountInString(name) > MaxKeyLength:
		return fmt.Errorf("the name has more than %d characters; use a shorter one", MaxKeyLength)
	case name == "." || name == "..":
		return fmt.Errorf("%q cannot be a name; use another one", name)
	case strings.ContainsAny(name, `/\#?`) || strings.ContainsFunc(name, unicode.IsControl) || !utf8.ValidString(name):
		return fmt.Errorf(`the name %q must be UTF-8 without /, \, #, ? and control characters`, name)
	}
	return nil
}

// Prefix returns what all keys of a kind begin with whose next parts are the given ones, such as
// Prefix(Reminder, namespace, actorType). To match the beginning of one more part, append Escape of it.
func Prefix(kind Kind, parts ...string) string {
	var b strings.Builder
	b.Grow(96)
	b.WriteString(string(kind))
	b.WriteString(Separator)
	for _, part := range parts {
		b.WriteString(Escape(part))
		b.WriteString(Separator)
	}
	return b.String()
}

// Escape returns a namespace, app id, actor type or actor id as it is in a key: without a vertical bar,
// so that no two jobs have the same key. Names are not escaped.
func Escape(part string) string {
	return strings.ReplaceAll(strings.ReplaceAll(part, `\`, `\5c`), "|", `\7c`)
}

func unescape(part string) string {
	return strings.ReplaceAll(strings.ReplaceAll(part, `\7c`, "|"), `\5c`, `\`)
}

// ParseKey is the reverse of Key.String. It checks only the number of parts.
func ParseKey(text string) (Key, error) {
	kind, rest, _ := strings.Cut(text, Separator)
	namespace, rest, _ := strings.Cut(rest, Separator)
	owner, rest, ok := strings.Cut(rest, Separator)
	if ok && Kind(kind) == Job {
		return Key{Namespace: unescape(namespace), AppID: unescape(owner), Name: rest}, nil
	}
	if id, name, ok := strings.Cut(rest, Separator); ok && Kind(kind) == Reminder && owner != "" {
		return Key{Namespace: unescape(namespace), ActorType: unescape(owner), ActorID: unescape(id), Name: name}, nil
	}
	return Key{}, fmt.Errorf("%q is not the key of a job or reminder", text)
}
