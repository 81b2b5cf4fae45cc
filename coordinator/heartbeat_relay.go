package coordinator

import (
	"bytes"
	"context"
	"encoding/json"
	"net/http"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/node"
	"drover/internal/crypto/pki"
	"drover/internal/errs"
	"drover/internal/rpc"
	"drover/internal/wait"
	"drover/transfer/link"
)

// A follower forwards its hosts' pulses in batches, one batch at a time, so the leader has only one call per follower
// to answer. During an election the follower holds the pulses, so that its hosts do not switch to another coordinator.
const (
	RelayPath  = "/v1/self/pulses"
	relayEvery = 50 * time.Millisecond
	batchBytes = 1 << 20 // a batch is full beyond that, and a larger pulse goes alone
	// HoldFor limits how long a follower holds a pulse. A follower without a leader also refuses pulses once its last
	// contact with one is this old. A host whose coordinator is cut off must reach another before it counts as silent.
	HoldFor = 2500 * time.Millisecond
)

// HeartbeatRelay takes the pulses of the hosts that are connected to this coordinator, whether it leads or not.
type HeartbeatRelay struct {
	node   *node.Node
	leader func() *HeartbeatReceiver // nil unless this coordinator leads
	queue  chan relayed              // the pulses to forward
}

// NewRelay returns the HeartbeatRelay of a coordinator.
func NewRelay(n *node.Node, leader func() *HeartbeatReceiver) *HeartbeatRelay {
	return &HeartbeatRelay{node: n, leader: leader, queue: make(chan relayed)}
}

// relayed is one host's pulse in a batch.
type relayed struct {
	Host  string          `json:"host"`
	Pulse json.RawMessage `json:"pulse"`

	ctx    context.Context
	answer chan relayAnswer
}

// relayAnswer is the leader's reply to one pulse, or its error.
type relayAnswer struct {
	Reply api.PulseReply `json:"reply"`
	Kind  errs.Kind      `json:"kind,omitempty"`
	Error string         `json:"error,omitempty"`
	Next  string         `json:"next,omitempty"`
}

func answerOf(reply api.PulseReply, err error) relayAnswer {
	if err != nil {
		return relayAnswer{Kind: errs.KindOf(err), Error: err.Error(), Next: errs.NextOf(err)}
	}
	return relayAnswer{Reply: reply}
}

// Pulse handles a worker's pulse, or forwards it to the leader.
func (rl *HeartbeatRelay) Pulse(ctx context.Context, p api.Pulse) (api.PulseReply, error) {
	from, _ := link.PeerFrom(ctx)
	if l := rl.leader(); l != nil {
		return l.hearPulse(from.Name, p)
	}
	text, err := json.Marshal(p)
	if err != nil {
		return api.PulseReply{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, HoldFor)
	defer cancel()
	for ctx.Err() == nil {
		switch l, leader := rl.leader(), rl.node.Leader().Name; {
		case l != nil:
			return l.hearPulse(from.Name, p)
		case leader == "" && time.Since(rl.node.LastContact()) > HoldFor:
			return api.PulseReply{}, rl.node.NoLeader()
		case leader != "" && leader != rl.node.Name:
			a := rl.send(relayed{Host: from.Name, Pulse: text, ctx: ctx, answer: make(chan relayAnswer, 1)})
			if a.Kind == 0 {
				return a.Reply, nil
			}
			if err := (&errs.Error{Kind: a.Kind, Msg: a.Error, Next: a.Next}); !node.Unsure(err) {
				return api.PulseReply{}, err
			}
		}
		wait.Sleep(ctx, 2*relayEvery)
	}
	return api.PulseReply{}, rl.node.NoLeader()
}

// send puts a pulse into the next batch, and waits for its answer.
func (rl *HeartbeatRelay) send(r relayed) relayAnswer {
	queue := rl.queue
	if len(r.Pulse) > batchBytes {
		rl.sendBatch(r.ctx, []relayed{r})
		queue = nil
	}
	for {
		select {
		case queue <- r:
			queue = nil
		case a := <-r.answer:
			return a
		case <-r.ctx.Done():
			return relayAnswer{Kind: errs.Unavailable}
		}
	}
}

// Run sends batches until ctx is done.
func (rl *HeartbeatRelay) Run(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case first := <-rl.queue:
			began := time.Now()
			batch, full := rl.gather(first)
			if rl.sendBatch(ctx, batch); !full {
				wait.Sleep(ctx, relayEvery-time.Since(began))
			}
		}
	}
}

// gather returns first and the pulses that wait behind it.
func (rl *HeartbeatRelay) gather(first relayed) (batch []relayed, full bool) {
	batch = []relayed{first}
	for size := len(first.Pulse); size < batchBytes; {
		select {
		case r := <-rl.queue:
			batch, size = append(batch, r), size+len(r.Pulse)
		default:
			return batch, false
		}
	}
	return batch, true
}

// sendBatch gives every pulse of a batch an answer. It waits for a leader only until the leadership changes.
func (rl *HeartbeatRelay) sendBatch(ctx context.Context, batch []relayed) {
	ctx, cancel := context.WithTimeout(ctx, HoldFor)
	defer cancel()
	var answers []relayAnswer
	var err error
	if leader := rl.node.Leader(); leader.Name != "" {
		go func() {
			for ctx.Err() == nil && rl.node.Leader() == leader {
				wait.Sleep(ctx, relayEvery)
			}
			cancel()
		}()
		err = rpc.Call(ctx, rl.node.Peer(leader.Name, leader.Address), "POST", RelayPath, batch, &answers)
	}
	for i, r := range batch {
		if err != nil || len(answers) != len(batch) {
			r.answer <- answerOf(api.PulseReply{}, rl.node.NoLeader())
		} else {
			r.answer <- answers[i]
		}
	}
}

// ServeRelay answers another coordinator's batch.
func (rl *HeartbeatRelay) ServeRelay(w http.ResponseWriter, r *http.Request, caller pki.Principal) {
	if caller.Role != pki.RoleCoordinator {
		rpc.WriteError(w, errs.New(errs.Forbidden, "%s may not ask for %s: it takes a caller of the role coordinator", caller, RelayPath))
		return
	}
	var batch []relayed
	l := rl.leader()
	if l == nil {
		rpc.WriteError(w, rl.node.NoLeader())
		return
	}
	if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, rpc.MaxBody)).Decode(&batch); err != nil {
		rpc.WriteError(w, err)
		return
	}
	answers := make([]relayAnswer, len(batch))
	for i, one := range batch {
		var p api.Pulse
		dec := json.NewDecoder(bytes.NewReader(one.Pulse))
		dec.DisallowUnknownFields()
		if err := dec.Decode(&p); err != nil {
			answers[i] = answerOf(api.PulseReply{}, errs.New(errs.Invalid, "pulse of %s: %w", one.Host, err))
		} else {
			answers[i] = answerOf(l.hearPulse(one.Host, p))
		}
	}
	_ = json.NewEncoder(w).Encode(answers) // a coordinator that hung up asks again
}
