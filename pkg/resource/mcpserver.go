package resource

import (
	"encoding/json"
	"fmt"
	"net/url"
	"regexp"
	"strings"
	"time"

	"golang.org/x/net/http/httpguts"

	"github.com/hyperdapr/dapr/pkg/security"
)

// MCPServer declares a server of the Model Context Protocol, whose tools the app calls as workflows.
type MCPServer struct {
	Header
	// Spec is the spec as the document has it.
	Spec map[string]any `json:"spec"`
	// Server is the same spec, with types.
	Server MCPServerSpec `json:"-"`
}

// MCPServerSpec is the spec of an MCPServer.
type MCPServerSpec struct {
	Endpoint   MCPEndpoint   `json:"endpoint"`
	Middleware MCPMiddleware `json:"middleware,omitzero"`
	Catalog    MCPCatalog    `json:"catalog,omitzero"`
	// IgnoreErrors lets the sidecar be ready while it cannot connect to the server.
	IgnoreErrors bool `json:"ignoreErrors,omitempty"`
}

// MCPEndpoint has exactly one transport.
type MCPEndpoint struct {
	// StreamableHTTP is a server with the transport Streamable HTTP.
	StreamableHTTP *MCPHTTP `json:"streamableHTTP,omitempty"`
	// SSE is a server with the older transport HTTP+SSE. It has the fields of streamableHTTP.
	SSE   *MCPHTTP  `json:"sse,omitempty"`
	Stdio *MCPStdio `json:"stdio,omitempty"`
}

// MCPHTTP is a server that the sidecar calls over HTTP.
type MCPHTTP struct {
	// URL is the URL of the server.
	URL string `json:"url"`
	// ProtocolVersion is the version of MCP that the sidecar asks for, such as "2025-06-18". Default: negotiated.
	ProtocolVersion string `json:"protocolVersion,omitempty"`
	// Timeout limits a call, with all its attempts. Default: 30s.
	Timeout Duration `json:"timeout,omitempty"`
	// Headers are added to every request.
	Headers []NameValuePair `json:"headers,omitempty"`
	Auth    MCPAuth         `json:"auth,omitzero"`
}

// MCPAuth says how the sidecar authenticates to the server.
type MCPAuth struct {
	// SecretStore is the secret store for the headers and the client secret. Default: kubernetes.
	SecretStore string     `json:"secretStore,omitempty"`
	OAuth2      *MCPOAuth2 `json:"oauth2,omitempty"`
	SPIFFE      *MCPSPIFFE `json:"spiffe,omitempty"`
}

// MCPOAuth2 sends a bearer token from the client credentials flow of OAuth 2.
type MCPOAuth2 struct {
	// Issuer is the URL of the token endpoint.
	Issuer string `json:"issuer"`
	// ClientID is the ID of the client.
	ClientID string `json:"clientID,omitempty"`
	// SecretKeyRef refers to the client secret.
	SecretKeyRef *SecretKeyRef `json:"secretKeyRef,omitempty"`
	// Audience is the audience to request.
	Audience string `json:"audience,omitempty"`
	// Scopes are the scopes to request.
	Scopes []string `json:"scopes,omitempty"`
}

// MCPSPIFFE sends the app's identity.
type MCPSPIFFE struct {
	JWT *MCPJWT `json:"jwt,omitempty"`
}

// MCPJWT sends a JWT from sentry.
type MCPJWT struct {
	// Header is the name of the header.
	Header string `json:"header"`
	// HeaderValuePrefix comes before the JWT, such as "Bearer ".
	HeaderValuePrefix string `json:"headerValuePrefix,omitempty"`
	// Audience is one of the sidecar's --sentry-request-jwt-audiences.
	Audience string `json:"audience"`
}

// MCPStdio is a program that the sidecar starts, which it never does in Kubernetes.
type MCPStdio struct {
	// Command is the name or the path of the program.
	Command string `json:"command"`
	// Args are the arguments of the program.
	Args []string `json:"args,omitempty"`
	// Env adds variables to the environment of the program.
	Env []NameValuePair `json:"env,omitempty"`
	// SecretStore is the secret store for env. Default: kubernetes.
	SecretStore string `json:"secretStore,omitempty"`
	// Timeout limits the start of the program, and each call. Default: 30s.
	Timeout Duration `json:"timeout,omitempty"`
}

// MCPMiddleware has the hooks: workflows that run, in their order, before and after each operation.
type MCPMiddleware struct {
	// BeforeCallTool are the hooks before a call. If one fails, the result has isError.
	BeforeCallTool []MCPHook `json:"beforeCallTool,omitempty"`
	// AfterCallTool are the hooks after a call. If one fails, so does the call's workflow. They have the fields of beforeCallTool.
	AfterCallTool []MCPHook `json:"afterCallTool,omitempty"`
	// BeforeListTools are like afterCallTool, but run before the tools are listed.
	BeforeListTools []MCPHook `json:"beforeListTools,omitempty"`
	// AfterListTools are like afterCallTool, but run after the tools are listed.
	AfterListTools []MCPHook `json:"afterListTools,omitempty"`
}

// MCPHook is a hook of an MCPServer.
type MCPHook struct {
	Workflow MCPHookWorkflow `json:"workflow"`
	// Mutate replaces the arguments, or the result, with the output of the hook.
	Mutate bool `json:"mutate,omitempty"`
}

// MCPHookWorkflow is the workflow of the hook.
type MCPHookWorkflow struct {
	// WorkflowName is the name of the workflow.
	WorkflowName string `json:"workflowName"`
	// AppID is the app that hosts the workflow. Default: this app.
	AppID string `json:"appID,omitempty"`
}

// MCPCatalog describes the server to people, and is not used by the sidecar.
type MCPCatalog struct {
	// DisplayName is the name to show in lists.
	DisplayName string `json:"displayName,omitempty"`
	// Description says what the server does.
	Description string   `json:"description,omitempty"`
	Owner       MCPOwner `json:"owner,omitzero"`
	// Tags are keywords.
	Tags []string `json:"tags,omitempty"`
	// Links are URLs, by name.
	Links map[string]string `json:"links,omitempty"`
}

// MCPOwner says who is responsible for the server.
type MCPOwner struct {
	// Team is the name of a team.
	Team string `json:"team,omitempty"`
	// Contact says how to reach the team.
	Contact string `json:"contact,omitempty"`
}

// MarshalJSON implements json.Marshaler. It prefers Server to Spec, in which a version without quotes is a
// time, and the argument 1.10 a number.
func (s MCPServer) MarshalJSON() ([]byte, error) {
	var spec any = s.Server
	if s.Server.Endpoint == (MCPEndpoint{}) {
		spec = s.Spec
	}
	return json.Marshal(struct {
		Header
		Spec any `json:"spec"`
	}{s.Header, spec})
}

// HTTP returns the settings of either transport over HTTP, and their path in the document. They are nil for a program.
func (e MCPEndpoint) HTTP() (_ *MCPHTTP, field string) {
	if e.SSE != nil {
		return e.SSE, "spec.endpoint.sse"
	}
	return e.StreamableHTTP, "spec.endpoint.streamableHTTP"
}

// Secrets returns the secret store of the endpoint, which is "" if the document names none, and the path of that
// field. refs has the references that need the store, by the path of the field.
func (e MCPEndpoint) Secrets() (store, field string, refs map[string]SecretKeyRef) {
	refs = make(map[string]SecretKeyRef)
	add := func(field string, pairs []NameValuePair) {
		for i, p := range pairs {
			if p.needsSecret() {
				refs[fmt.Sprintf("%s[%d].secretKeyRef", field, i)] = *p.SecretKeyRef
			}
		}
	}
	if e.Stdio != nil {
		add("spec.endpoint.stdio.env", e.Stdio.Env)
		return e.Stdio.SecretStore, "spec.endpoint.stdio.secretStore", refs
	}
	h, at := e.HTTP()
	if h == nil {
		return "", "", nil
	}
	add(at+".headers", h.Headers)
	if o := h.Auth.OAuth2; o != nil && o.SecretKeyRef != nil {
		refs[at+".auth.oauth2.secretKeyRef"] = *o.SecretKeyRef
	}
	return h.Auth.SecretStore, at + ".auth.secretStore", refs
}

func (s *MCPServer) validate(d *decoder) {
	if d.require("spec", len(s.Spec) > 0); len(s.Spec) == 0 {
		return
	}
	d.typedSpec(&s.Server)
	// A hook can be an access check, so it must not get lost through a wrong indentation.
	hooks := regexp.MustCompile(`(?i)(^|\.)(middleware|(before|after)(CallTool|ListTools))(\.|$)`)
	for _, e := range d.errs {
		if e.Harmless && hooks.MatchString(e.Field) {
			e.Harmless, e.Message = false, e.Message+"; hooks run only from the four lists of spec.middleware, such as beforeCallTool"
		}
	}
	s.Server.Endpoint.validate(d)
	m := s.Server.Middleware
	validateHooks(d, "beforeCallTool", m.BeforeCallTool)
	validateHooks(d, "afterCallTool", m.AfterCallTool)
	validateHooks(d, "beforeListTools", m.BeforeListTools)
	validateHooks(d, "afterListTools", m.AfterListTools)
}

// mistakesInCluster refuses a program. It would run in the pod of every app in the scopes, with that app's identity.
func (s *MCPServer) mistakesInCluster() []*Error {
	if s.Server.Endpoint.Stdio == nil {
		return nil
	}
	const field = "spec.endpoint.stdio"
	at := s.At(field)
	return []*Error{{File: at.File, Line: at.Line, Field: field, Message: fmt.Sprintf(
		"in Kubernetes, a sidecar starts no program; run the MCP server %q in a container, and use streamableHTTP", s.Name())}}
}

func (e MCPEndpoint) validate(d *decoder) {
	h, field := e.HTTP()
	switch {
	case h == nil && e.Stdio == nil && len(d.typosOf("spec.endpoint")) > 0:
		d.require("spec.endpoint", false)
	case (h == nil) == (e.Stdio == nil), e.SSE != nil && e.StreamableHTTP != nil:
		d.problem("spec.endpoint", "give exactly one of streamableHTTP, sse and stdio, with its url or command")
	case h != nil:
		h.validate(d, field)
	default:
		e.Stdio.validate(d, "spec.endpoint.stdio")
	}
}

func (h *MCPHTTP) validate(d *decoder, field string) {
	validateURL(d, field+".url", h.URL)
	validateTimeout(d, field+".timeout", h.Timeout)
	if _, err := time.Parse(time.DateOnly, h.ProtocolVersion); err != nil && h.ProtocolVersion != "" {
		d.problem(field+".protocolVersion", `%q is not a version such as "2025-06-18"`, h.ProtocolVersion)
	}
	for i, p := range h.Headers {
		validateHeaderName(d, fmt.Sprintf("%s.headers[%d].name", field, i), p.Name)
	}
	validatePairs(d, field+".headers", h.Headers)
	if o := h.Auth.OAuth2; o != nil {
		validateURL(d, field+".auth.oauth2.issuer", o.Issuer)
		d.require(field+".auth.oauth2.secretKeyRef.name", o.SecretKeyRef == nil || o.SecretKeyRef.Name != "")
	}
	if s := h.Auth.SPIFFE; s != nil {
		validateHeaderName(d, field+".auth.spiffe.jwt.header", s.JWT.Header)
		d.require(field+".auth.spiffe.jwt.audience", s.JWT.Audience != "")
		if h.Auth.OAuth2 != nil && strings.EqualFold(s.JWT.Header, "Authorization") {
			d.problem(field+".auth.spiffe.jwt.header", "the token of oauth2 replaces the JWT in this header; choose another header")
			d.harmless(field + ".auth.spiffe.jwt.header")
		}
	}
}

func (s *MCPStdio) validate(d *decoder, field string) {
	d.require(field+".command", s.Command != "")
	validateTimeout(d, field+".timeout", s.Timeout)
	for i, p := range s.Env {
		at := fmt.Sprintf("%s.env[%d].name", field, i)
		if d.require(at, p.Name != ""); strings.Contains(p.Name, "=") {
			d.problem(at, `has a "="; write the value into the field value`)
		}
	}
	validatePairs(d, field+".env", s.Env)
}

// validateURL does not quote the URL, because it can have a key in it.
func validateURL(d *decoder, field, text string) {
	if text == "" {
		d.require(field, false)
	} else if u, err := url.Parse(text); err != nil || u.Hostname() == "" || u.Scheme != "http" && u.Scheme != "https" {
		d.problem(field, "must be a URL that begins with http:// or https://")
	}
}

func validateTimeout(d *decoder, field string, timeout Duration) {
	if timeout < 0 {
		d.problem(field, `must be more than 0, such as "30s"`)
	}
}

func validateHeaderName(d *decoder, field, name string) {
	if d.require(field, name != ""); name != "" && !httpguts.ValidHeaderFieldName(name) {
		d.problem(field, "is not the name of a header; use letters, digits and dashes")
	}
}

func validateHooks(d *decoder, list string, hooks []MCPHook) {
	for i, hook := range hooks {
		at, w := fmt.Sprintf("spec.middleware.%s[%d]", list, i), hook.Workflow
		d.require(at+".workflow.workflowName", w.WorkflowName != "")
		if err := security.CheckAppID(w.AppID); err != nil && w.AppID != "" {
			d.problem(at+".workflow.appID", "%q %v", w.AppID, err)
		}
		if hook.Mutate && list == "beforeListTools" {
			d.problem(at+".mutate", "there is nothing to change before the tools are listed; move the hook to afterListTools")
			d.harmless(at + ".mutate")
		}
	}
}
