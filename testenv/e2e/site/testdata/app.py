# The shop. GET /NAME stores an order in PostgreSQL and in redis, and says how many each has. GET / stores none.
import http.server, json, os
import psycopg2, redis
from version import VERSION

database = psycopg2.connect(host="127.0.0.1", user="shop", password=os.environ["PASSWORD"])
database.autocommit = True
cache = redis.Redis("127.0.0.1")


class Shop(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        with database.cursor() as c:
            if name := self.path[1:]:
                c.execute("insert into orders values (%s) on conflict do nothing", [name])
                cache.sadd("orders", name)
            c.execute("select count(*) from orders")
            answer = dict(version=VERSION, greeting=os.environ["GREETING"], orders=c.fetchone()[0], cached=cache.scard("orders"))
        self.send_response(200)
        self.end_headers()
        self.wfile.write(json.dumps(answer).encode())

    def log_message(self, *_):
        pass


http.server.HTTPServer(("127.0.0.1", 8000), Shop).serve_forever()
