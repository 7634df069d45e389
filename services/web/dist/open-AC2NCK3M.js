import{a,b}from"./chunk-W5P6ZKLB.js";import"./chunk-Q27UFENE.js";b();export{a as open};
