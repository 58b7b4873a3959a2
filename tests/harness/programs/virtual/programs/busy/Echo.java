import java.io.IOException;
import java.net.InetSocketAddress;
import java.net.SocketAddress;
import java.nio.ByteBuffer;
import java.nio.channels.DatagramChannel;
import java.util.concurrent.ConcurrentLinkedQueue;

/** A UDP echo server that never sleeps. The argument names its loop. */
public class Echo {
    public static void main(String[] arguments) throws IOException {
        var channel = DatagramChannel.open().bind(new InetSocketAddress(7000));
        var senders = new ConcurrentLinkedQueue<SocketAddress>();
        boolean hasReceiver = arguments[0].equals("flag");
        channel.configureBlocking(hasReceiver);
        if (hasReceiver) {
            new Thread(() -> {
                try {
                    while (true) senders.add(channel.receive(ByteBuffer.allocate(9)));
                } catch (IOException error) {
                    throw new RuntimeException(error);
                }
            }).start();
        }
        while (true) {
            var sender = hasReceiver ? senders.poll() : channel.receive(ByteBuffer.allocate(9));
            if (sender != null) channel.send(ByteBuffer.allocate(1), sender);
        }
    }
}
