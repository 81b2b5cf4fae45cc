// Package call carries the calls of drover's two APIs. A call is declared once, as a method of the API's interface Calls
// with a directive in its comment:
//
//	//drover:call POST /v1/workloads/{name}/stop {signal grace_ns} NeedOperator
//	Stop(ctx context.Context, name string, signal int, grace time.Duration) (Workload, error)
//
// From these, go generate writes calls_gen.go: a Table, and a type that implements Calls by passing each call on as a
// Call. This package sends a Call to a peer, receives one, or makes it on an implementation.
//
// The directive has these parts, in this order. Only the first is required.
//
//	POST /v1/x/{name}   a pattern as for http.ServeMux. Its wildcard, {name} or {id}, carries the first argument after ctx.
//	?workload           directly after a path without a wildcard: the query carries the first argument, which may be empty.
//	{signal grace_ns}   the other arguments are the fields of the body, with these JSON tags. A field such as signal=0 has no
//	                    argument. Without braces, the one other argument is the body.
//	NeedOperator        the least role that may make the call, in the coordinator's API.
//	list, stream        the result is a slice that may exceed rpc.MaxBody. It is sent as one array, or as a stream.
//	by-hand             the request or reply is irregular. The API has a function serveNAME, and a method of its client.
//
// The signature decides the reply. If the last argument is a func(T) error or an io.Writer, it is a stream. If the result
// is an io.ReadWriteCloser, the connection goes on to carry raw bytes in both directions. Otherwise it is the result as JSON.
package call
