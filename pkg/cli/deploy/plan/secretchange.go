package plan

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/helm"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/mapping"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/projectchart"
)

// ErrNoSecret means that the secret which is to be deleted does not exist.
var ErrNoSecret = errors.New("there is no such secret")

// SecretChange sets or deletes one secret.
type SecretChange struct {
	// Key is the name of a variable of the app AppID, or a key of the Secret with the name SecretName. If both are "", it
	// is that of a value in Store.
	Key, AppID, SecretName string
	Store                  mapping.SecretStore
	// Value is nil for a deletion.
	Value *string
	// UsedBy has the apps that restart for this value of a store from now on. If it is empty, they stay the same.
	UsedBy []string
}

func (c SecretChange) isInStore() bool { return c.AppID == "" && c.SecretName == "" }

// String names the secret in messages.
func (c SecretChange) String() string {
	switch {
	case c.AppID != "":
		return fmt.Sprintf("the variable %s of the app %s", c.Key, c.AppID)
	case c.SecretName != "":
		return fmt.Sprintf("the key %s of the Secret %s", c.Key, c.SecretName)
	}
	return fmt.Sprintf("the secret %s of the store %s", c.Key, c.Store.Name)
}

// Secret returns the name of the Secret that changes.
func (c SecretChange) Secret(project string) string {
	switch {
	case c.AppID != "":
		return projectchart.EnvSecret(project, c.AppID)
	case c.SecretName != "":
		return c.SecretName
	}
	return projectchart.FilesSecret(project)
}

// Former returns the value that the data of that Secret has.
func (c SecretChange) Former(stored map[string][]byte) (value string, exists bool) {
	if !c.isInStore() {
		content, exists := stored[c.Key]
		return string(content), exists
	}
	values, _ := c.Store.Read(stored[c.Store.File()]) // Apply reports a damaged file.
	value, exists = values[c.Key]
	return value, exists
}

// Apply returns a copy of the data of that Secret with the change. Its errors have no part of a value.
func (c SecretChange) Apply(stored map[string][]byte) (map[string][]byte, error) {
	data := make(map[string][]byte)
	maps.Copy(data, stored)
	_, exists := c.Former(stored)
	switch {
	case c.isInStore():
		if err := c.changeStore(data); err != nil {
			return nil, err
		}
	case c.Value != nil:
		data[c.Key] = []byte(*c.Value)
	default:
		delete(data, c.Key)
	}
	if c.Value == nil && !exists {
		return nil, ErrNoSecret
	}
	size := 0
	for _, content := range data {
		size += len(content)
	}
	if size > corev1.MaxSecretSize {
		return nil, fmt.Errorf("the secrets would have more than the %d MiB that Kubernetes allows in one Secret: delete some, or keep them in a store such as Vault", corev1.MaxSecretSize>>20)
	}
	return data, nil
}

// changeStore changes the data of projectchart.FilesSecret in place. A file whose values stay the same is not written again.
func (c SecretChange) changeStore(files map[string][]byte) error {
	file := c.Store.File()
	values, err := c.Store.Read(files[file])
	if err != nil {
		return fmt.Errorf("the cluster's file of the store %s is damaged, so correct it in its Secret: %w", c.Store.Name, err)
	}
	former, exists := values[c.Key]
	c.assign(files, former, exists)
	if exists && c.Value != nil && former == *c.Value {
		return nil
	}
	tree := map[string]any{}
	if len(files[file]) > 0 {
		if tree, err = decodeSecrets(files[file]); err != nil {
			return fmt.Errorf("the cluster's file of the store %s %w", c.Store.Name, err)
		}
	}
	if err := c.checkLevels(values); err != nil {
		return err
	}
	removeValue(tree, c.Key, c.Store.Separator)
	if c.Value != nil {
		helm.Values(tree).Put(*c.Value, strings.Split(c.Key, c.Store.Separator)...)
	}
	files[file], err = json.Marshal(tree)
	return err
}

// checkLevels refuses a key that would replace other values, as db would replace db:password.
func (c SecretChange) checkLevels(values map[string]string) error {
	_, exists := values[c.Key]
	if c.Value == nil && exists {
		return nil
	}
	for _, other := range slices.Sorted(maps.Keys(values)) {
		separator := c.Store.Separator
		switch {
		case strings.HasPrefix(other, c.Key+separator):
			return fmt.Errorf("%s is a group of secrets, which has %s: name one secret", c.Key, other)
		case strings.HasPrefix(c.Key, other+separator) && c.Value != nil:
			return fmt.Errorf("%s is a secret, so it cannot be the group of %s: delete it first, or choose another name", other, c.Key)
		}
	}
	return nil
}

// removeValue removes a value wherever a tree has it, because {"a:b": 1} and {"a": {"b": 1}} have the same key. A list on
// the way becomes an object, so that its other items keep their keys. A group that becomes empty is removed too.
func removeValue(tree map[string]any, key, separator string) {
	for name, value := range tree {
		rest, isBelow := strings.CutPrefix(key, name+separator)
		group := groupOf(value)
		switch {
		case name == key:
			delete(tree, name)
		case isBelow && group != nil:
			removeValue(group, rest, separator)
			tree[name] = group
			if len(group) == 0 {
				delete(tree, name)
			}
		}
	}
}

// groupOf returns the members of an object or a list by name, or nil for another value.
func groupOf(value any) map[string]any {
	list, isList := value.([]any)
	if !isList {
		group, _ := value.(map[string]any)
		return group
	}
	group := make(map[string]any)
	for i, item := range list {
		group[strconv.Itoa(i)] = item
	}
	return group
}

// assign records UsedBy in the data of projectchart.FilesSecret. former is the value that the key has had, if it exists.
func (c SecretChange) assign(files map[string][]byte, former string, exists bool) {
	users := usersIn(files)
	assigned, isAssigned := users[c.Store.Name][c.Key]
	switch {
	case len(c.UsedBy) > 0:
		if !isAssigned && exists {
			assigned.Before = checksum(former)
		}
		assigned.Apps = slices.Compact(slices.Sorted(slices.Values(c.UsedBy)))
		if users[c.Store.Name] == nil {
			users[c.Store.Name] = make(map[string]assignment)
		}
		users[c.Store.Name][c.Key] = assigned
	case isAssigned && c.Value == nil && assigned.Before == "":
		delete(users[c.Store.Name], c.Key)
	default:
		return
	}
	files[usersKey], _ = json.Marshal(users) // Strings always have a JSON form.
}
