package proto119

import (
	"fmt"

	"github.com/dapr/durabletask-go/api/protos"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// A request about a workflow names its app in app_id, in the service Dapr, or in a router, in that of the SDKs.
type (
	withAppID  interface{ GetAppId() string }
	withRouter interface{ GetRouter() *protos.TaskRouter }
)

// Target returns the app and the namespace that a linked request about a workflow names. Both may be empty.
func Target(request proto.Message) (appID, namespace string, err error) {
	fields, err := fieldsOf(request)
	if err == nil {
		err = Read(request, fields)
	}
	switch f := fields.(type) {
	case withAppID:
		appID = f.GetAppId()
	case withRouter:
		appID, namespace = f.GetRouter().GetTargetAppID(), f.GetRouter().GetTargetAppNamespace()
	}
	return appID, namespace, err
}

// SetTarget makes a linked request about a workflow name an app, unless appID is empty.
func SetTarget(request proto.Message, appID string) error {
	fields, err := fieldsOf(request)
	if err != nil || appID == "" {
		return err
	}
	m := fields.ProtoReflect()
	switch all := m.Descriptor().Fields(); fields.(type) {
	case withAppID:
		m.Set(all.ByName("app_id"), protoreflect.ValueOfString(appID))
	case withRouter:
		m.Set(all.ByName("router"), protoreflect.ValueOfMessage((&protos.TaskRouter{TargetAppID: &appID}).ProtoReflect()))
	}
	return Write(request, fields)
}

// fieldsOf returns an empty message of this package for a linked request that can name an app.
func fieldsOf(request proto.Message) (proto.Message, error) {
	if added := newAdded(request.ProtoReflect()); added != nil {
		switch fields := added.Interface(); fields.(type) {
		case withAppID, withRouter:
			return fields, nil
		}
	}
	return nil, fmt.Errorf("a %s cannot name an app", request.ProtoReflect().Descriptor().Name())
}
