/** Dies of a bad pointer, or catches a null pointer and then stops on purpose. The JVM gets SIGSEGV for both. */
public class Endings {
    static int[] missing;

    public static void main(String[] arguments) throws Exception {
        if (arguments[0].equals("unsafe")) {
            java.lang.reflect.Field field = sun.misc.Unsafe.class.getDeclaredField("theUnsafe");
            field.setAccessible(true);
            ((sun.misc.Unsafe) field.get(null)).putInt(8L, 1);
        }
        try {
            missing[0] = 1;
        } catch (NullPointerException expected) {
            System.exit(1);
        }
    }
}
