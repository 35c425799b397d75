package shop;

/** The methods of a Basket. The SDK calls only those that an interface declares. */
public interface Items {
  void put(String item);

  boolean has(String item);
}
