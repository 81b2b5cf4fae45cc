package layout

import (
	"go/ast"
	"go/token"
	"go/types"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// primitives lists the kernel interfaces that have one implementation. Code that matches a pattern may only be in the first
// of its places; the others are exceptions.
var primitives = []struct {
	pattern *regexp.Regexp
	example string // of a second implementation
	places  []string
}{
	{
		regexp.MustCompile(`^"(.*/)?net/(unix|igmp6?)"$|^"0A"$|\.(NETLINK_(SOCK|INET)_DIAG|SOCK_DIAG_BY_FAMILY)$|^netlink\.(Unix)?Socket(Diag|Get|Destroy)`),
		`"0A"`, // the state LISTEN in /proc/net/tcp
		[]string{"internal/linux/socktab"},
	},
	{
		regexp.MustCompile(`^"github.com/mdlayher/netlink"$|\.(SockaddrNetlink|NewNetlinkRequest|ParseNetlinkMessage|ParseRouteAttr|NLA_HDRLEN)$`),
		"unix.SockaddrNetlink",
		[]string{
			"internal/linux/rawnl",
			"internal/linux/nft",     // it reaches into the socket of the nftables library
			"internal/linux/nfqueue", // it waits for packets in Go's poller, and rawnl never waits
		},
	},
	{
		regexp.MustCompile(`\.(NFNL_SUBSYS_CTNETLINK$|IPCTNL_|CTA_)|^netlink\.Conntrack|/nf_conntrack_count"$`),
		"netlink.ConntrackTableList",
		[]string{"internal/linux/conntrack"},
	},
	{
		regexp.MustCompile(`^expr\.(Meta|Cmp|Payload|Bitwise|Immediate|Lookup|Ct|Verdict)$`),
		"expr.Payload",
		[]string{"internal/linux/nft"},
	},
}

func TestEachNetworkPrimitiveExistsOnce(t *testing.T) {
	for _, p := range primitives {
		if !p.pattern.MatchString(p.example) {
			t.Errorf("the pattern for %s misses %s", p.places[0], p.example)
		}
	}
	matches := map[string][]int{} // indexes into primitives; most names recur
	eachNode(t, nil, func(at token.Position, n ast.Node) {
		switch n.(type) {
		case *ast.SelectorExpr, *ast.BasicLit:
		default:
			return
		}
		text := types.ExprString(n.(ast.Expr))
		if _, known := matches[text]; !known {
			matches[text] = nil
			for i, p := range primitives {
				if p.pattern.MatchString(text) {
					matches[text] = append(matches[text], i)
				}
			}
		}
		for _, i := range matches[text] {
			file, places := strings.TrimPrefix(at.Filename, "../../"), primitives[i].places
			if !slices.ContainsFunc(places, func(place string) bool { return below(file, place) }) {
				t.Errorf("%s has %s: use %s, and add there what it lacks", at, text, places[0])
			}
		}
	})
}
