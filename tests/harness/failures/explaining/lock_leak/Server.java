import java.io.*;
import java.net.*;
import java.util.*;
import java.util.concurrent.locks.ReentrantLock;

public class Server {
    static final ReentrantLock lock = new ReentrantLock();
    static final Map<String, String> values = new HashMap<>();
    static FileOutputStream log;

    static void save(String line) throws IOException {
        log.write(line.getBytes());
        log.getFD().sync(); // syncs
    }

    static void handle(Socket link) {
        try {
            BufferedReader lines = new BufferedReader(new InputStreamReader(link.getInputStream()));
            for (String line; (line = lines.readLine()) != null; ) {
                String[] words = line.split(" ");
                lock.lock(); // locks
                if (words.length > 1) {
                    save(line); // saves
                    values.put(words[0], words[1]);
                }
                String reply = values.getOrDefault(words[0], "-");
                lock.unlock();
                link.getOutputStream().write(reply.concat("\n").getBytes());
            }
        } catch (IOException ignored) {
        }
    }

    public static void main(String[] arguments) throws IOException {
        log = new FileOutputStream("log");
        for (ServerSocket listener = new ServerSocket(7000); ; ) {
            Socket link = listener.accept();
            new Thread(() -> handle(link)).start();
        }
    }
}
