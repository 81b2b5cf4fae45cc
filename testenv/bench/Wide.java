import java.io.*;
import java.net.*;
import java.util.concurrent.locks.LockSupport;

/** Rests with 500 threads, and answers the HTTP requests of each connection in one more. */
public class Wide {
    public static void main(String[] args) throws IOException {
        for (int i = 0; i < 500; i++) {
            new Thread(() -> { for (;;) LockSupport.park(); }).start();
        }
        var door = new ServerSocket(80);
        for (;;) {
            var client = door.accept();
            new Thread(() -> serve(client)).start();
        }
    }

    static void serve(Socket client) {
        try (client) {
            var in = new BufferedReader(new InputStreamReader(client.getInputStream()));
            for (String line; (line = in.readLine()) != null;) {
                if (line.isEmpty()) {
                    client.getOutputStream().write("HTTP/1.1 204 No Content\r\n\r\n".getBytes());
                }
            }
        } catch (IOException e) {
            e.printStackTrace();
        }
    }
}
