package workflow

import (
	"google.golang.org/protobuf/proto"

	"github.com/hyperdapr/dapr/pkg/runtime/proto119"
	"github.com/hyperdapr/dapr/pkg/security"
)

const codeAppID = "ERR_WORKFLOW_APP_ID_INVALID"

// needFor returns what a request needs: own, unless it is about an instance of another app.
func (b *Block) needFor(req proto.Message, own need) (need, error) {
	app, namespace, err := proto119.Target(req)
	switch {
	case err != nil:
		return own, err
	case namespace != "" && namespace != b.o.Namespace:
		return own, errInvalid(codeAppID, "the namespace %.100q is invalid: a sidecar reaches only the workflows in its own, %q", namespace, b.o.Namespace)
	case app == "" || app == b.o.AppID:
		return own, nil
	}
	return need{otherApp: app}, checkAppID(app)
}

func checkAppID(id string) error {
	if err := security.CheckAppID(id); err != nil {
		return errInvalid(codeAppID, "the app ID %.100q is invalid: it %w", id, err)
	}
	return nil
}

// setTargetApp makes a request name an app, which may be empty.
func setTargetApp(req proto.Message, app string) error {
	if app == "" {
		return nil
	}
	if err := checkAppID(app); err != nil {
		return err
	}
	return proto119.SetTarget(req, app)
}

// copyTargetApp makes a request of the SDKs' service name the app that one of the management API names.
func copyTargetApp(req, in proto.Message) error {
	app, _, err := proto119.Target(in)
	if err != nil {
		return err
	}
	return setTargetApp(req, app)
}
