package example;

import java.io.*;
import java.net.*;

/** A counter with a race. The tests refer to lines by the marks in their comments. */
public class Counter {
    static int value;

    static void recover() {
        value = 1000; /* RECOVER */
    }

    static void increment(int client) {
        int seen = value;
        value = seen + 1; /* STALE */
        System.out.println(new StringBuilder("value ").append(seen + 1).append(" by ").append(client));
        if (value % 10 == 0) {
            System.gc();
        }
    }

    static void serve(Socket socket) {
        try (socket) {
            BufferedReader requests = new BufferedReader(new InputStreamReader(socket.getInputStream()));
            while (requests.readLine() != null) {
                increment(socket.getPort());
                socket.getOutputStream().write('\n');
            }
        } catch (IOException closed) {
            return;
        }
    }

    /** Busy enough to be compiled. Its first instruction is the target of a jump. */
    static void warmUp(int rounds) {
        while (rounds > 0) {
            rounds--;
        }
    }

    public static void main(String[] arguments) throws IOException {
        warmUp(200_000);
        if (arguments.length > 0) {
            System.out.println(String.join(",", arguments)); /* ARGUMENTS */
            return;
        }
        if (!new File("started").createNewFile()) {
            recover();
        }
        ServerSocket listener = new ServerSocket(7000);
        while (true) {
            Socket socket = listener.accept();
            new Thread(() -> serve(socket)).start();
        }
    }
}

class NeverLoaded {
    static int answer() {
        return 42; /* NEVER */
    }
}
