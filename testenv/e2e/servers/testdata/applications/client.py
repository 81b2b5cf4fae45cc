import sys, urllib.request

verb, last = sys.argv[1], int(sys.argv[2])
address = "10.77.0.50"


def http(path, data=None):
    request = urllib.request.Request(f"http://{address}/{path}", data and data.encode(), method="PUT" if data else "GET")
    return urllib.request.urlopen(request, timeout=20).read().decode().strip()


def expect(got, want):
    assert got == want, f"got {got!r} instead of {want!r}"


if verb == "ready":
    http("ledger/orders")
    http("wiki/start")
elif verb == "change":
    http(f"ledger/order{last}", f"receipt {last}")
    http(f"wiki/page{last}", f"text {last}")
else:
    rounds = range(1, last + 1)
    expect(http("ledger/orders"), " ".join(f"order{n}" for n in rounds))
    for n in rounds:
        expect(http(f"ledger/receipts/order{n}"), f"receipt {n}")
        expect(http(f"ledger/plugins/p{n}"), f"plugin {n}")
        expect(http(f"wiki/page{n}"), f"Our wiki: text {n}")
        expect(http(f"ann/photo{n}"), f"photo {n}")
