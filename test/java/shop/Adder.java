package shop;

public interface Adder {
  int add(int n);
}
