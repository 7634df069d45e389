import{a,b}from"./chunk-THC7T2UG.js";import"./chunk-HRZZFKI6.js";b();export{a as open};
