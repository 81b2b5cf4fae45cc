package network

import (
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"github.com/google/nftables/xt"

	"drover/internal/linux/nft"
)

// Dropping an outgoing datagram in any hook makes the send fail with EPERM (nf_hook_slow). TCP retries, but a UDP
// program may treat the error as fatal. So the fence sends outgoing datagrams to a queue without a reader. The call
// then succeeds, as if the network had lost the datagram.
//
// A reader would have to bind this very number in that namespace. Anything it accepts is still dropped by the chain
// "last".
const nobodysQueue = 0xc114

var (
	queued = nft.Part{&expr.Queue{Num: nobodysQueue, Total: 1}} // nft_queue; without Total the library would write it
	// queuedByTarget is for kernels that have only the iptables extension xt_NFQUEUE. Its revision 0 takes just the
	// number, padded to a word.
	queuedByTarget = nft.Part{&expr.Target{Name: "NFQUEUE", Info: queueNumber()}}
)

func queueNumber() *xt.Unknown {
	n := make(xt.Unknown, 8)
	copy(n, binaryutil.NativeEndian.PutUint16(nobodysQueue))
	return &n
}
