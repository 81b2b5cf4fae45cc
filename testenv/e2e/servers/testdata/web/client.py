import imaplib, smtplib, socket, ssl, struct, sys, urllib.request, xmlrpc.client

verb, last = sys.argv[1], int(sys.argv[2])
address = "10.77.0.50"
socket.setdefaulttimeout(20)
blog = xmlrpc.client.ServerProxy(f"http://{address}/xmlrpc.php").wp
admin = (1, "admin", "secret")


def get(url):
    return urllib.request.urlopen(url).read().decode()


def mailbox(n):
    imap = imaplib.IMAP4_SSL(address, ssl_context=ssl._create_unverified_context())
    imap.login(f"person{n}", f"secret{last}" if n == 1 else "secret")
    return imap


def has_mail(imap, folder, subject):
    return imap.select(folder, readonly=True)[0] == "OK" and imap.search(None, "SUBJECT", subject)[1] != [b""]


def resolve(name):
    question = b"".join(bytes([len(part)]) + part.encode() for part in name.split(".")) + b"\0\0\1\0\1"
    with socket.socket(type=socket.SOCK_DGRAM) as s:
        s.settimeout(2)
        s.sendto(struct.pack(">6H", 1, 0, 1, 0, 0, 0) + question, (address, 53))
        return s.recv(512)


if verb == "ready":
    blog.getPosts(*admin)
    smtplib.SMTP(address, local_hostname="client").quit()
    imaplib.IMAP4(address).logout()
    resolve("ns.example.test")
elif verb == "change":
    blog.newPost(*admin, {"post_title": f"Post {last}", "post_content": "News", "post_status": "publish"})
    blog.uploadFile(*admin, {"name": f"upload{last}.txt", "type": "text/plain", "bits": f"upload {last}".encode()})
    with smtplib.SMTP(address, local_hostname="client") as smtp:
        smtp.sendmail("client@example.test", f"team{last}@example.test", f"Subject: mail{last}\r\n\r\nHello")
    with mailbox(last) as imap:
        imap.create("Archive")
        imap.append("Archive", None, None, f"Subject: kept{last}\r\n\r\nHello".encode())
else:
    page = get(f"http://{address}/")
    uploads = [get(item["link"]) for item in blog.getMediaLibrary(*admin)]
    for n in range(1, last + 1):
        assert f"Post {n}" in page, f"the page lacks post {n}"
        assert f"upload {n}" in uploads, f"upload {n} is not among {uploads}"
        assert bytes([0, 4, 192, 0, 2, n]) in resolve(f"host{n}.example.test"), f"host{n} does not resolve"
        with smtplib.SMTP(address, local_hostname="client") as smtp:
            smtp.helo()
            smtp.mail("client@example.test")
            assert smtp.rcpt(f"team{n}@example.test")[0] == 250, f"mail to team{n} bounces"
        with mailbox(n) as imap:
            assert has_mail(imap, "INBOX", f"mail{n}"), f"person{n} lacks a mail"
            assert has_mail(imap, "Archive", f"kept{n}"), f"person{n} lacks a folder"
