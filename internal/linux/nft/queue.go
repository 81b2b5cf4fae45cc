package nft

import (
	"encoding/binary"

	"github.com/google/nftables/expr"
	"github.com/google/nftables/xt"
)

// ToQueue returns a statement that sends packets to a netfilter queue. With bypass they pass if nobody reads it.
type ToQueue func(queue uint16, bypass bool) Part

// WithQueues calls a transaction with the first means of queueing that the kernel has.
func WithQueues(transaction func(ToQueue) error) error {
	err := transaction(queueByExpression)
	if Unsupported(err) {
		err = transaction(queueByTarget)
	}
	return err
}

// queueByExpression needs nft_queue.
func queueByExpression(queue uint16, bypass bool) Part {
	q := &expr.Queue{Num: queue}
	if bypass {
		q.Flag = expr.QueueFlagBypass
	}
	return Part{q}
}

// queueByTarget needs nft_compat and xt_NFQUEUE.
func queueByTarget(queue uint16, bypass bool) Part {
	info := make(xt.Unknown, 8) // struct xt_NFQ_info_v2
	binary.NativeEndian.PutUint16(info, queue)
	binary.NativeEndian.PutUint16(info[2:], 1)
	if bypass {
		binary.NativeEndian.PutUint16(info[4:], 1)
	}
	return Part{&expr.Target{Name: "NFQUEUE", Rev: 2, Info: &info}}
}
