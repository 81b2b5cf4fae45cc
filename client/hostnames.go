package client

import (
	"context"
	"net"
	"reflect"
	"slices"
	"strings"
	"sync"

	"drover/coordinator/api"
	"drover/internal/rpc/call"
)

// HostName returns the name of the one host that text spells, such as beta for Beta, beta.lan or beta:7202. If there is
// none, it returns text.
func (c *Client) HostName(ctx context.Context, text string) string {
	return newHostNames(ctx, c.Coordinator).of(text)
}

// withHostNames wraps a coordinator to accept other spellings of a host's name: in a path below /v1/hosts, in an argument
// that is sent as host or target, and in a field with the tag drover:"host".
func withHostNames(to api.Calls) api.Calls {
	return api.Through(func(ctx context.Context, c call.Call[api.Calls]) error {
		names := newHostNames(ctx, to)
		for i, arg := range c.Args {
			inPath := i == 0 && strings.Contains(c.Pattern, " /v1/hosts/")
			names.respell(reflect.ValueOf(arg).Elem(), inPath || arg == c.Field("host") || arg == c.Field("target"))
			if req, ok := arg.(*api.OperationRequest); ok && req.Verb == api.VerbPrepare {
				req.Target = names.of(req.Target)
			}
		}
		return c.On(ctx, to)
	})
}

// hostNames lists the hosts. It asks the cluster at most once, and only for a text that cannot be a name.
type hostNames func() ([]api.Host, error)

func newHostNames(ctx context.Context, c api.Calls) hostNames {
	return sync.OnceValues(func() ([]api.Host, error) { return c.Hosts(ctx) })
}

// respell replaces the spellings of hosts in v by their names. isHost says that its strings are such spellings. It first
// copies what v refers to, because that belongs to the caller.
func (n hostNames) respell(v reflect.Value, isHost bool) {
	switch {
	case !v.CanSet() || v.IsZero():
	case v.Kind() == reflect.String && isHost:
		v.SetString(n.of(v.String()))
	case v.Kind() == reflect.Struct:
		for field, value := range v.Fields() {
			n.respell(value, field.Tag.Get("drover") == "host")
		}
	case v.Kind() == reflect.Pointer && v.Elem().Kind() == reflect.Struct:
		copied := reflect.New(v.Type().Elem())
		copied.Elem().Set(v.Elem())
		v.Set(copied)
		n.respell(v.Elem(), false)
	case v.Kind() == reflect.Slice && (isHost || v.Type().Elem().Kind() == reflect.Struct):
		v.Set(reflect.AppendSlice(v.Slice3(0, 0, 0), v))
		for i := range v.Len() {
			n.respell(v.Index(i), isHost)
		}
	}
}

// of returns the name of the one host that text matches, or else text.
func (n hostNames) of(text string) string {
	if !strings.ContainsAny(text, ".:") && text == strings.ToLower(text) {
		return text
	}
	hosts, err := n()
	if err != nil || slices.ContainsFunc(hosts, func(h api.Host) bool { return h.Name == text }) {
		return text
	}
	bare := text
	if host, _, err := net.SplitHostPort(text); err == nil {
		bare = host
	}
	short, _, _ := strings.Cut(bare, ".")
	for _, same := range []func(api.Host) bool{
		func(h api.Host) bool { return h.Address == text },
		func(h api.Host) bool { return strings.EqualFold(h.Name, bare) },
		func(h api.Host) bool { return strings.EqualFold(h.Name, short) },
	} {
		i := slices.IndexFunc(hosts, same)
		if i >= 0 && !slices.ContainsFunc(hosts[i+1:], same) {
			return hosts[i].Name
		}
	}
	return text
}
